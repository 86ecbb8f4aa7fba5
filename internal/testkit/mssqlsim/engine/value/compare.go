package value

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"time"
)

// Compare orders two values of one type; neither may be NULL. Times are compared as instants, whatever their offsets,
// and strings by the collation.
func Compare(c Collation, a, b any) int {
	switch x := a.(type) {
	case bool:
		return cmp.Compare(bit(x), bit(b.(bool)))
	case int64:
		return cmp.Compare(x, b.(int64))
	case string:
		return c.Compare(x, b.(string))
	case time.Time:
		return x.Compare(b.(time.Time))
	case []byte:
		return bytes.Compare(x, b.([]byte))
	}
	panic("value: Compare of a value that is none")
}

func bit(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// Key encodes a value as a part of a row's key; it may not be NULL. Two values have the same encoding if and only if
// they are equal. Encoded integers sort like the integers.
func Key(c Collation, v any) string {
	switch x := v.(type) {
	case int64:
		return string(binary.BigEndian.AppendUint64(nil, uint64(x)^1<<63))
	case string:
		return c.Key(x)
	}
	panic("value: a key must be a string or an integer")
}
