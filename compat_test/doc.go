// Package compat checks that the programs and the data of every release still work.
//
// Each directory in testdata is named after the commit of the release that wrote its files. Never edit them.
//
//   - api.go uses every exported name of the release. The command tools/useapi generates it. A release has one only if
//     it checks something that no other api.go does.
//   - program.go uses the packages as a user does, and checks the results.
//   - sqlite.db is a store. postgres.sql is the pg_dump of one, and mysql.sql its mariadb-dump. sqlserver.sql is the
//     script that created the table.
//   - The JSON files of the same names have the rows of these stores as the release listed them, and the last fencing
//     token that it issued.
//   - jobs.json has the rows of some job runs and a pause, and the history that the release read from them.
//   - handles.json has a handle in each of its states, with its row.
//
// The directory first-mysql has the first table format of store/mysql, and testdata/jobs.json has the first format of
// job records and pauses.
//
// The released behavior of the CLI is checked by cmd/leasehold/testdata/released.txtar. The programs for otelleasehold
// are in that module's testdata.
//
// # Adding a release
//
// Write a program.go that uses what is new, and run the first command in the root of the repository. Run the others only
// if the API has grown, and then delete each older api.go whose statements are all in the new one.
//
//	go test ./compat_test -run TestWrite -release COMMIT
//	go build -C tools -o /tmp/useapi ./useapi
//	/tmp/useapi $(go list ./... | grep -Ev '/(internal|cmd|examples|benchmarks)|_test') > compat_test/testdata/COMMIT/api.go
package compat
