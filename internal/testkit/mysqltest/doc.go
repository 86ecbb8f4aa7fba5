// Package mysqltest starts real, private MariaDB or MySQL servers for tests. A test can kill, stop or freeze a server
// at any time, delay or promote its replicas, and form a [Cluster] of three servers.
//
// The package uses the server that is installed, and prefers MariaDB. If it is missing, too old or unable to start,
// tests are skipped, or fail if LEASEHOLD_MYSQL_REQUIRED=1 is set. LEASEHOLD_MYSQL_BIN can name the bin directory of
// another server, such as MySQL.
//
// A server and its files are removed when its test ends, even if the test process is killed. The package does not work
// on Windows.
package mysqltest
