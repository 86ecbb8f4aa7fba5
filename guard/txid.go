package guard

import (
	"database/sql"
	"reflect"
	"weak"
)

// txID identifies the transaction of a fence. Equal IDs stand for the same transaction.
type txID struct{ key any }

// identify returns the ID of the value that was passed to [Guard.Fence].
//
// The ID of a pointer does not keep the transaction in memory. A transaction refers to its context, and so to the values
// of a request, and to a guard that the application may have dropped.
func identify(tx any) txID {
	v := reflect.ValueOf(tx)
	switch {
	case v.Kind() == reflect.Pointer:
		return txID{weak.Make((*byte)(v.UnsafePointer()))} // only compared, so its type does not matter
	case v.Comparable():
		return txID{tx}
	}
	return txID{new(byte)} // comparing tx would panic, so it gets an ID that equals no other
}

// unwrapTx returns the *sql.Tx that tx embeds, as the transactions of sqlx and bun do. It returns tx if there is none.
func unwrapTx(tx any) any {
	v := reflect.Indirect(reflect.ValueOf(tx))
	if v.Kind() != reflect.Struct {
		return tx
	}

	for i := range v.NumField() {
		if field := v.Type().Field(i); field.Anonymous && field.IsExported() && field.Type == reflect.TypeFor[*sql.Tx]() {
			return v.Field(i).Interface()
		}
	}
	return tx
}
