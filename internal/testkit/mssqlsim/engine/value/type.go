package value

import "fmt"

// Kind is a type without its size.
type Kind uint8

// The kinds, in SQL Server's order of precedence, lowest first. The operand with the lower precedence is converted.
const (
	Null Kind = iota // an untyped NULL
	VarBinary
	RowVersion
	VarChar
	NVarChar
	Bit
	Int
	BigInt
	DateTime // only for parameters, and for what DATEADD computes from them
	DateTime2
	DateTimeOffset
)

// Max is the size of nvarchar(max).
const Max = -1

// Type is the type of a column, variable or expression.
type Type struct {
	Kind  Kind
	Size  int // for strings: UTF-16 units, or Max
	Scale int // for times: the fractional-second digits that the catalog shows; values always have seven
}

// Common types.
var (
	TypeBit            = Type{Kind: Bit}
	TypeInt            = Type{Kind: Int}
	TypeBigInt         = Type{Kind: BigInt}
	TypeRowVersion     = Type{Kind: RowVersion, Size: 8}
	TypeDateTimeOffset = Type{Kind: DateTimeOffset, Scale: 7}
	TypeDateTime2      = Type{Kind: DateTime2, Scale: 7}
	TypeSysname        = Type{Kind: NVarChar, Size: 128}
	TypeNVarCharMax    = Type{Kind: NVarChar, Size: Max}
)

// NVarCharOf returns nvarchar(units), or nvarchar(max) if units is more than 4000.
func NVarCharOf(units int) Type {
	if units > 4000 {
		return TypeNVarCharMax
	}
	return Type{Kind: NVarChar, Size: max(units, 1)}
}

// IsString reports whether values of this type have a collation.
func (t Type) IsString() bool { return t.Kind == NVarChar || t.Kind == VarChar }

// IsNumber reports whether values of this type are integers or bits.
func (t Type) IsNumber() bool { return t.Kind >= Bit && t.Kind <= BigInt }

// IsTime reports whether values of this type are times.
func (t Type) IsTime() bool { return t.Kind >= DateTime && t.Kind <= DateTimeOffset }

var kindNames = map[Kind]string{
	Null: "NULL", VarBinary: "varbinary", RowVersion: "timestamp", VarChar: "varchar", NVarChar: "nvarchar", Bit: "bit", Int: "int", BigInt: "bigint",
	DateTime: "datetime", DateTime2: "datetime2", DateTimeOffset: "datetimeoffset",
}

// Name returns the type's name without its size.
func (t Type) Name() string { return kindNames[t.Kind] }

// String returns the type in T-SQL syntax.
func (t Type) String() string {
	switch {
	case t.IsString() && t.Size == Max:
		return t.Name() + "(max)"
	case t.IsString():
		return fmt.Sprintf("%s(%d)", t.Name(), t.Size)
	case t.IsTime() && t.Kind != DateTime:
		return fmt.Sprintf("%s(%d)", t.Name(), t.Scale)
	}
	return t.Name()
}

// Common returns the type to which values of both types are converted: the one with the higher precedence, with the
// larger size.
func Common(a, b Type) Type {
	if a.Kind < b.Kind {
		a, b = b, a
	}
	if a.IsString() && b.IsString() {
		if a.Size != Max && b.Size != Max {
			a.Size = max(a.Size, b.Size)
		} else {
			a.Size = Max
		}
	}
	a.Scale = max(a.Scale, b.Scale)
	return a
}
