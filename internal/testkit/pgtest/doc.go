// Package pgtest starts real, private PostgreSQL servers for tests. A test can kill, stop or freeze a server at any
// time, and can delay, promote or rewind its standbys. [StartPatroni] starts a whole cluster under Patroni.
//
// The package uses the PostgreSQL that is installed. If it is missing, too old or unable to start, tests are skipped,
// or fail if LEASEHOLD_POSTGRES_REQUIRED=1 is set. LEASEHOLD_POSTGRES_BIN can name the bin directory of another version.
// LEASEHOLD_POSTGRES_DSN can hold the connection string of an existing server, for the tests that do not need a private
// one.
//
// A server and its files are removed when its test ends, even if the test process is killed.
package pgtest
