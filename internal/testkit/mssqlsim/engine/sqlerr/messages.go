package sqlerr

// Numbers that code checks.
const (
	NumberDeadlock    = 1205
	NumberLockTimeout = 1222
)

// Syntax is a syntax error.
func Syntax(text string) *Error {
	return New(102, "Incorrect syntax: %s", text).With(15, 1).Ends(EndsCompilation)
}

// NoVariable is the error for a scalar variable without a declaration.
func NoVariable(name string) *Error {
	return New(137, "Must declare the scalar variable %q.", name).With(15, 2).Ends(EndsCompilation)
}

// NoTableVariable is the error for a table variable without a declaration.
func NoTableVariable(name string) *Error {
	return New(1087, "Must declare the table variable %q.", name).With(15, 2).Ends(EndsCompilation)
}

// NoColumn is the error for a column that does not exist.
func NoColumn(name string) *Error {
	return New(207, "Invalid column name '%s'.", name).Ends(EndsCompilation)
}

// AmbiguousColumn is the error for a column of several tables.
func AmbiguousColumn(name string) *Error {
	return New(209, "Ambiguous column name '%s'.", name).Ends(EndsCompilation)
}

// NoPrefix is the error for a column whose qualifier is not a table in the statement.
func NoPrefix(name string) *Error {
	return New(4104, "The multi-part identifier \"%s\" could not be bound.", name).Ends(EndsCompilation)
}

// NoObject is the error for a table that does not exist. A missing table is noticed only when its statement runs
// (deferred name resolution). The statements before it have run, those after it do not, and no TRY in the same batch
// catches the error.
func NoObject(name string) *Error {
	return New(208, "Invalid object name '%s'.", name).Ends(EndsCompilation)
}

// Denied is the error for a missing permission on an object. schema is empty for the permission on a schema itself.
func Denied(permission, object, database, schema string) *Error {
	return New(229, "The %s permission was denied on the object '%s', database '%s', schema '%s'.",
		permission, object, database, schema).With(14, 5)
}

// DeniedStatement is the error for a missing permission for a statement such as CREATE TABLE.
func DeniedStatement(permission, database string) *Error {
	return New(262, "%s permission denied in database '%s'.", permission, database).With(14, 1)
}

// DuplicateKey is the error for a row whose primary key exists already.
func DuplicateKey(constraint, object, value string) *Error {
	return New(2627, "Violation of PRIMARY KEY constraint '%s'. Cannot insert duplicate key in object '%s'. The duplicate key value is (%s).",
		constraint, object, value).With(14, 1)
}

// NotNull is the error for NULL in a column that does not allow it.
func NotNull(column, table, statement string) *Error {
	return New(515, "Cannot insert the value NULL into column '%s', table '%s'; column does not allow nulls. %s fails.",
		column, table, statement).With(16, 2)
}

// Truncated is the error for a value longer than its column.
func Truncated(table, column, value string) *Error {
	return New(2628, "String or binary data would be truncated in table '%s', column '%s'. Truncated value: '%s'.",
		table, column, value)
}

// Deadlock is the error that the victim of a deadlock gets.
func Deadlock(process uint64) *Error {
	return New(NumberDeadlock, "Transaction (Process ID %d) was deadlocked on lock resources with another process and has been chosen as the deadlock victim. Rerun the transaction.",
		process).With(13, 51).Ends(EndsTransaction)
}

// LockTimeout is the error for a lock that was not granted within LOCK_TIMEOUT.
func LockTimeout() *Error {
	return New(NumberLockTimeout, "Lock request time out period exceeded.").With(16, 51)
}

// ReadOnly is the error for a write to a database that cannot be written.
func ReadOnly(database string) *Error {
	return New(3906, "Failed to update database \"%s\" because the database is read-only.", database)
}

// Overflow is the error for a number too large for its type.
func Overflow(typ string) *Error {
	return New(8115, "Arithmetic overflow error converting expression to data type %s.", typ).With(16, 2)
}

// BadTime is the error for a string that is not a valid time.
func BadTime() *Error {
	return New(241, "Conversion failed when converting date and/or time from character string.").Ends(EndsTransaction)
}

// NoConversion is the error for two types that cannot be converted into each other.
func NoConversion(from, to string) *Error {
	return New(206, "Operand type clash: %s is incompatible with %s", from, to).With(16, 2).Ends(EndsCompilation)
}

// CollationConflict is the error for comparing strings with different collations and no COLLATE clause.
func CollationConflict(left, right, operation string) *Error {
	return New(468, "Cannot resolve the collation conflict between \"%s\" and \"%s\" in the %s operation.", left, right, operation).
		With(16, 9).Ends(EndsCompilation)
}

// NoTransaction is the error for a COMMIT or ROLLBACK without BEGIN TRANSACTION.
func NoTransaction(statement string) *Error {
	number := int32(3902)
	if statement == "ROLLBACK" {
		number = 3903
	}
	return New(number, "The %s TRANSACTION request has no corresponding BEGIN TRANSACTION.", statement)
}

// Doomed is the error for a write or COMMIT in a transaction that can only be rolled back.
func Doomed() *Error {
	return New(3930, "The current transaction cannot be committed and cannot support operations that write to the log file. Roll back the transaction.").Ends(EndsTransaction)
}

// DoomedAtEnd is the error for a batch that ended with such a transaction.
func DoomedAtEnd() *Error {
	return New(3998, "Uncommittable transaction is detected at the end of the batch. The transaction is rolled back.")
}

// TransactionCount is the error for a procedure that left more or fewer transactions open than it found.
func TransactionCount(before, after int) *Error {
	return New(266, "Transaction count after EXECUTE indicates a mismatching number of BEGIN and COMMIT statements. Previous count = %d, current count = %d.",
		before, after).With(16, 2)
}

// Exists is the error for a name that is taken.
func Exists(name string) *Error {
	return New(2714, "There is already an object named '%s' in the database.", name).With(16, 6)
}

// IndexExists is the error for an index name that the table has already.
func IndexExists(index, table string) *Error {
	return New(1913, "The operation failed because an index or statistics with name '%s' already exists on table '%s'.", index, table)
}

// NoSchema is the error for a schema that does not exist.
func NoSchema(name string) *Error {
	return New(2760, "The specified schema name \"%s\" either does not exist or you do not have permission to use it.", name)
}

// NoPrincipal is the error for a user that does not exist.
func NoPrincipal(name string) *Error {
	return New(15151, "Cannot find the user '%s', because it does not exist or you do not have permission.", name)
}

// NoDrop is the error for DROP of a table that does not exist.
func NoDrop(name string) *Error {
	return New(3701, "Cannot drop the table '%s', because it does not exist or you do not have permission.", name).With(11, 5)
}

// ReadPast is the error for a READPAST hint on a read that takes no locks.
func ReadPast() *Error {
	return New(650, "You can only specify the READPAST lock in the READ COMMITTED or REPEATABLE READ isolation levels.").
		Ends(EndsCompilation)
}

// NotUpdatable is the error for a value for a column that only the server fills.
func NotUpdatable(statement string) *Error {
	if statement == "UPDATE" {
		return New(272, "Cannot update a timestamp column.").Ends(EndsCompilation)
	}
	return New(273, "Cannot insert an explicit value into a timestamp column. Use INSERT with a column list to exclude the timestamp column, or insert a DEFAULT into the timestamp column.").
		Ends(EndsCompilation)
}

// ColumnCount is the error for an INSERT with different numbers of columns and values.
func ColumnCount() *Error {
	return New(213, "Column name or number of supplied values does not match table definition.").Ends(EndsCompilation)
}

// BadJSON is the error for invalid JSON in OPENJSON.
func BadJSON() *Error {
	return New(13609, "JSON text is not properly formatted.").With(16, 4)
}

// ThrowOutsideCatch is the error for THROW without arguments outside of a CATCH block.
func ThrowOutsideCatch() *Error {
	return New(10704, "To rethrow an error, a THROW statement must be used inside a CATCH block. Insert the THROW statement inside a CATCH block, or add error parameters to the THROW statement.").
		With(15, 1).Ends(EndsCompilation)
}

// Killed is the error of a session that was ended by KILL.
func Killed() *Error {
	return New(596, "Cannot continue the execution because the session is in the kill state.").With(21, 1).Ends(EndsSession)
}

// NoReadableSecondary is the error for read-only routing without a target.
func NoReadableSecondary(database string) *Error {
	return New(982, "Unable to access the '%s' database because no online secondary replicas are enabled for read-only access. Check the availability group configuration to verify that at least one secondary replica is configured for read-only access. Wait for an enabled replica to come online, and retry your read-only operation.", database).
		With(14, 1)
}
