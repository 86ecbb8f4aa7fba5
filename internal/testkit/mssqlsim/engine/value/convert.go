package value

import (
	"encoding/binary"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/aaravsoft/leasehold/internal/testkit/mssqlsim/engine/sqlerr"
)

// Convertible reports whether the simulator can convert between two types: strings, integers and times among
// themselves, a string to its bytes or to a datetimeoffset, and a rowversion to a bigint.
func Convertible(from, to Type) bool {
	switch {
	case from.Kind == Null || from.Kind == to.Kind:
		return true
	case to.Kind == BigInt && from.Kind == RowVersion, to.Kind == VarBinary && from.Kind == NVarChar:
		return true
	case to.Kind == DateTimeOffset && from.IsString():
		return true
	}
	return from.IsString() && to.IsString() || from.IsNumber() && to.IsNumber() || from.IsTime() && to.IsTime()
}

// Convert converts v from one type to another. A string that is too long is truncated silently, as it is by CAST and by
// assignment to a variable or parameter. Storing a value in a column does not truncate it; see [Fit].
func Convert(v any, from, to Type) (any, error) {
	switch x := v.(type) {
	case nil:
		return nil, nil
	case string:
		if to.Kind == DateTimeOffset {
			return parseDateTimeOffset(x)
		}
		if to.Kind != VarBinary {
			return cut(x, to), nil
		}
		var bytes []byte
		for _, unit := range utf16.Encode([]rune(x)) {
			bytes = binary.LittleEndian.AppendUint16(bytes, unit)
		}
		return bytes, nil
	case bool:
		if to.Kind == Bit {
			return x, nil
		}
		return bit(x), nil
	case int64:
		switch {
		case to.Kind == Bit:
			return x != 0, nil
		case to.Kind == Int && x != int64(int32(x)):
			return nil, sqlerr.Overflow("int")
		}
		return x, nil
	case []byte:
		if to.Kind != BigInt {
			return x, nil
		}
		var n int64
		for _, b := range x {
			n = n<<8 | int64(b)
		}
		return n, nil
	case time.Time:
		if from.Kind != to.Kind {
			// datetime2 keeps the local time and loses the offset. A time without an offset gets the offset +00:00.
			_, offset := x.Zone()
			x = x.UTC().Add(time.Duration(offset) * time.Second)
		}
		return x, nil
	}
	panic("value: Convert of a value that is none")
}

// Fit reports whether a value fits into a column of this type. If not, head is the part that fits. Trailing spaces are
// removed without an error.
func Fit(v any, to Type) (fits bool, head string) {
	s, ok := v.(string)
	if !ok {
		return true, ""
	}
	head = cut(s, to)
	return strings.TrimRight(s, " ") == strings.TrimRight(head, " "), head
}

// Units returns the length of a string in UTF-16 units.
func Units(s string) int {
	n := 0
	for _, r := range s {
		if n++; r > 0xFFFF {
			n++
		}
	}
	return n
}

// Head returns the first n UTF-16 units of a string.
func Head(s string, n int) string {
	if Units(s) <= n {
		return s
	}
	return string(utf16.Decode(utf16.Encode([]rune(s))[:n]))
}

func cut(s string, to Type) string {
	if to.Size == Max {
		return s
	}
	return Head(s, to.Size)
}
