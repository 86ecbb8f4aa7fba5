// Package storetest is a conformance test suite for implementations of [store.Store] and its optional interfaces. It
// checks the rules in the documentation of package store, and a failure quotes the rule that was broken.
//
//	func TestConformance(t *testing.T) {
//		storetest.Run(t, storetest.Harness{
//			Open: func(t *testing.T) store.Store {
//				st := openEmptyStore(t)
//				t.Cleanup(func() { st.Close() })
//				return st
//			},
//			NoInspector: true,
//		})
//	}
//
// That is enough for a store with a real clock and only the three methods of [store.Store]. Omit NoInspector if the
// store is also a [store.Inspector]. The other fields of [Harness] enable more checks, for example with a second client
// for the same data, a clock that can be stepped, a locked row or a replica.
//
// The stores of this module also take calls through a private path, which uncontended locks use. For these stores, the
// cases about single acquisitions and releases run a second time through that path.
//
// The suite does not check what happens when a statement or its response is lost, because the faults that cause this
// differ from database to database. Each store needs its own tests for that.
package storetest
