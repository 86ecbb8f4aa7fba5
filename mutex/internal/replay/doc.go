// Package replay contains only tests. They simulate processes and a database server to check how fairly processes wait
// for a lock.
//
// The simulation drives the real package queue and the real [store.Decide] from one goroutine and a heap of timed
// events. It needs no real time, and the same seed always gives the same trace. The code of package mutex around the
// queue is replaced by a simplified copy in process_test.go, which has no concurrency limiter, batches, circuit breaker
// or store errors. Package gate tests overload with the real client.
package replay
