// Package batch combines concurrent calls to a database into batched statements.
//
// A statement and its commit cost far more than one more row in that statement. So while the database is busy with
// earlier statements, new requests wait in a [Queue]. When a statement returns, the first waiting request becomes the
// next sender, and takes the others along. For example, with room for one statement in flight:
//
//	0.0 ms   A arrives, finds room, and is sent alone.
//	0.3 ms   B arrives and waits.
//	0.6 ms   C arrives and waits.
//	1.0 ms   A's statement returns. B becomes the sender, and one statement goes out for B and C.
//
// No timer collects requests, so a lone caller is never delayed, and the statements grow with the load.
//
// A request joins a queue in one of two ways. [Queue.Do] blocks, and serves the methods of [store.Store]. [Queue.Start]
// takes a call from the store's starter and needs no goroutine while it waits. An uncontended lock uses Start
// (see [NewStarter]).
//
// A store has one Queue for each kind of statement. It has none for renewals, which must never wait behind other calls.
package batch
