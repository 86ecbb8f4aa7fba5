// Package compat checks that data in every stored format still opens whole.
//
// testdata has one fixture for each version of a format. Its directory is named after the commit that wrote it. Never edit
// a fixture, and add one only when a format changes.
//
//   - sqlite.db is a store. postgres.sql is the pg_dump of one, and mysql.sql its mariadb-dump. sqlserver.sql is the
//     script that created the table.
//   - The JSON files of the same names have the rows of these stores, and the last fencing token that was issued.
//   - jobs.json has the rows of some job runs and a pause, and the history that was read from them. The first version of
//     both formats is in testdata itself.
//   - ticks.json has the rows of ticks that were taken, the records of their runs, and the history.
//   - repeats.json has the records of a tick that has failed, and of earlier ticks that were repeated afterward.
//   - handles.json has a handle in each of its states, with its row.
package compat
