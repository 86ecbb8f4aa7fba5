// Package chaos runs many clients that take locks while random faults hit the network and the database. It records all
// events on one clock, and afterwards checks the record for broken promises, such as two holders of one lock. README.md
// explains how to run the tests and how to read their results.
//
// Package history records the events, package check judges them, and package timeline draws them. This package contains
// the databases with their faults, the schedule of faults, the clients, the drills on real clusters, and deliberately
// flawed clients and stores that test the checkers.
//
// A seed determines which faults occur, when, for how long and against which client. It also determines the names and
// TTLs that the clients ask for, and how long their work takes. It does not determine the owner IDs, the client's jitter,
// or the order in which Go runs goroutines that are ready at the same moment. With LEASEHOLD_LONG_TESTS, the tests in
// fake time add seeds until every fault and every rare event has occurred, and fail if 1,000 are not enough.
package chaos
