package replicas

import (
	"reflect"

	"github.com/aaravsoft/leasehold/internal/protocol/call"
	"github.com/aaravsoft/leasehold/store"
)

// maxWrappers ends the search in a chain of wrappers that leads back to itself.
const maxWrappers = 100

// HiddenBy returns the wrapper in st that keeps a client from checking the replicas of the store inside, or nil if it
// finds none. Such a wrapper has neither an Unwrap method nor a Confirm method.
//
// The client can only warn about it. It cannot check the replicas behind the wrapper's back, because the wrapper may
// change the names of the locks.
func HiddenBy(st store.Store) store.Store {
	var hiding store.Store
	for range maxWrappers {
		switch s := st.(type) {
		case nil:
			return nil
		case call.Confirmer:
			if hiding == nil || call.ConfirmerOf(st) == nil {
				return nil
			}
			return hiding
		case store.Unwrapper:
			st = s.Unwrap()
		default:
			hiding = st
			st = embeddedStore(st)
		}
	}
	return nil
}

// embeddedStore returns the store that a wrapper embeds, or nil. Embedding states that calls go to that store. A store
// in a named field may have any purpose, and a mutex may guard it, so it is not examined.
func embeddedStore(wrapper store.Store) store.Store {
	v := reflect.Indirect(reflect.ValueOf(wrapper))
	if v.Kind() != reflect.Struct {
		return nil
	}
	for _, field := range reflect.VisibleFields(v.Type()) {
		isStore := field.Type.Kind() == reflect.Interface && field.Type.Implements(reflect.TypeFor[store.Store]())
		if !field.Anonymous || !isStore {
			continue
		}
		if value, err := v.FieldByIndexErr(field.Index); err == nil && value.CanInterface() {
			inner, _ := reflect.TypeAssert[store.Store](value)
			return inner
		}
	}
	return nil
}
