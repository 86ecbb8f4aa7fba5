// Package pgtest starts private PostgreSQL servers for tests. They are real servers. Their standbys can lag,
// be promoted and be rewound, and every server can be killed or stopped at any time.
//
// It uses the installed programs. If there are none, tests are skipped, or fail if LEASEHOLD_POSTGRES_REQUIRED=1 is
// set. LEASEHOLD_POSTGRES_BIN is the folder of another version's programs. LEASEHOLD_POSTGRES_DSN is the connection
// string of a server for tests that do not need a private one.
//
// A server and its files are removed when its test ends, even if the test process is killed.
package pgtest
