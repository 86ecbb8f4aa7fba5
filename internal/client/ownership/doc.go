// Package ownership follows one owner ID from its first Acquire to its final Release.
//
// A request to a database has three possible outcomes: it was applied, it was not applied, or the client does not know.
// In the third case the statement may even be applied much later. The client must neither trust a row that it may not
// have, nor leave a row behind that keeps everybody out until it expires. So every attempt to get a lock uses a random
// owner ID, and a [Tracker] records what the requests with that ID may have written. For example:
//
//	 0 s   Acquire("report", web1/abc) is sent.
//	 5 s   The caller gives up. A row may exist, so a Release for web1/abc is sent, and finds none.
//	12 s   The delayed Acquire is granted after all. The tracker sends a second Release, which deletes the row.
//
// The next caller uses a new ID, so none of these statements can touch its row. No two trackers share an ID, and the
// claim of a tracker never changes, because a delayed Acquire with another TTL could shorten the row of a live guard.
//
// The decisions are in state.go, which is a pure state machine. acquire.go and release.go send the requests, and
// cleaner.go retries releases that have failed.
package ownership
