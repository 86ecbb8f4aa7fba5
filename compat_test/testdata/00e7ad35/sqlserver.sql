SET XACT_ABORT ON; SET IMPLICIT_TRANSACTIONS OFF; SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
BEGIN TRANSACTION;
DECLARE @locked INT;
EXEC @locked = sp_getapplock @Resource = N'leasehold schema', @LockMode = N'Exclusive', @LockOwner = N'Transaction', @LockTimeout = 10000;
IF @locked < 0 THROW 50917, N'another session has been creating the table for 10 seconds', 1;
IF SCHEMA_ID(N'lease') IS NULL EXEC (N'CREATE SCHEMA [lease]');
IF OBJECT_ID(N'[lease].[Leases]') IS NULL
BEGIN
	CREATE TABLE [lease].[Leases] (
		LeaseName NVARCHAR(200) COLLATE Latin1_General_100_BIN2 NOT NULL,
		OwnerInstanceId NVARCHAR(128) COLLATE Latin1_General_100_BIN2 NOT NULL,
		AcquiredAtUtc DATETIMEOFFSET(7) NOT NULL,
		RenewedAtUtc DATETIMEOFFSET(7) NOT NULL,
		ExpiresAtUtc DATETIMEOFFSET(7) NOT NULL,
		Metadata NVARCHAR(1024) NULL,
		[RowVersion] ROWVERSION NOT NULL,
		CONSTRAINT [PK_Leases] PRIMARY KEY CLUSTERED (LeaseName)
	);
	CREATE NONCLUSTERED INDEX [IX_Leases_ExpiresAtUtc] ON [lease].[Leases] (ExpiresAtUtc);
END
COMMIT TRANSACTION;
