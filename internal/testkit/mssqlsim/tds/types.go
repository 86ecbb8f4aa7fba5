package tds

import "fmt"

// Kind is a SQL Server type without its size.
type Kind uint8

// The supported types. Others are refused.
const (
	Null Kind = iota // an untyped NULL; the zero Type
	Bit
	TinyInt
	SmallInt
	Int
	BigInt
	Float
	NVarChar
	VarBinary
	Binary
	RowVersion // sent as binary(8), with a user type that marks it as timestamp
	UniqueIdentifier
	DateTimeOffset
	DateTime2
	Date
	DateTime // only for parameters
)

// Max is the Size of nvarchar(max) and varbinary(max).
const Max = -1

// Type is the type of a column or parameter.
type Type struct {
	Kind  Kind
	Size  int // the length in UTF-16 units for NVarChar, or in bytes for VarBinary and Binary; may be Max
	Scale int // the number of fractional-second digits (0 to 7) for DateTimeOffset and DateTime2
}

// Common types.
var (
	TypeBit            = Type{Kind: Bit}
	TypeInt            = Type{Kind: Int}
	TypeBigInt         = Type{Kind: BigInt}
	TypeFloat          = Type{Kind: Float}
	TypeRowVersion     = Type{Kind: RowVersion, Size: 8}
	TypeDateTimeOffset = Type{Kind: DateTimeOffset, Scale: 7}
	TypeDateTime2      = Type{Kind: DateTime2, Scale: 7}
	TypeSysname        = Type{Kind: NVarChar, Size: 128}
	TypeNVarCharMax    = Type{Kind: NVarChar, Size: Max}
)

// TypeNVarChar returns nvarchar(units).
func TypeNVarChar(units int) Type { return Type{Kind: NVarChar, Size: units} }

// TypeVarBinary returns varbinary(bytes).
func TypeVarBinary(bytes int) Type { return Type{Kind: VarBinary, Size: bytes} }

var kindNames = [...]string{"null", "bit", "tinyint", "smallint", "int", "bigint", "float", "nvarchar", "varbinary",
	"binary", "timestamp", "uniqueidentifier", "datetimeoffset", "datetime2", "date", "datetime"}

// String returns the type in T-SQL syntax, such as "nvarchar(128)".
func (t Type) String() string {
	name := "unknown"
	if int(t.Kind) < len(kindNames) {
		name = kindNames[t.Kind]
	}
	switch t.Kind {
	case NVarChar, VarBinary, Binary:
		if t.Size == Max {
			return name + "(max)"
		}
		return fmt.Sprintf("%s(%d)", name, t.Size)
	case DateTimeOffset, DateTime2:
		return fmt.Sprintf("%s(%d)", name, t.Scale)
	default:
		return name
	}
}
