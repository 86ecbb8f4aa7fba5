name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
env:
  LEASEHOLD_LONG_TESTS: "1"
jobs:
  # The Linux jobs name their image. Later images have no conda.
  linux:
    name: linux (${{ matrix.part }})
    strategy:
      fail-fast: false
      matrix:
        include: # .ci/run installs packages only as root. The image has Chromium.
          - { part: tidy }
          - { part: lint }
          - { part: release }
          - { part: test, packages: postgresql pgbouncer mariadb-server }
          - { part: integration, packages: postgresql pgbouncer mariadb-server }
          - { part: race, packages: postgresql pgbouncer mariadb-server }
          - { part: clusters, packages: postgresql mariadb-server galera-4 rsync }
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true # the go.mod files need a recent patch
      - if: matrix.packages
        run: sudo apt-get update && sudo apt-get install -y ${{ matrix.packages }}
      - run: .ci/run ${{ matrix.part }}
  newest-go: # The other jobs name a version of Go, and this one notices a later one.
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    env:
      LEASEHOLD_LONG_TESTS: ""
      LEASEHOLD_POSTGRES_BIN: /nonexistent
      LEASEHOLD_MYSQL_BIN: /nonexistent
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: go test -timeout 30m ./...
  mysql:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      LEASEHOLD_MYSQL_REQUIRED: "1"
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true # the go.mod files need a recent patch
      - run: |
          "$CONDA/bin/conda" create -y -p "$RUNNER_TEMP/mysql" --override-channels -c conda-forge mysql-server=8.4
          echo "LEASEHOLD_MYSQL_BIN=$RUNNER_TEMP/mysql/bin" >> "$GITHUB_ENV"
      - run: go test -timeout 30m ./store/mysql ./internal/integration
      - run: go test -timeout 30m -run MySQL ./chaos_test ./compat_test ./cmd/leasehold
      - run: .ci/clusters
  others:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true # the go.mod files need a recent patch
      - if: runner.os == 'macOS'
        run: brew install postgresql@17
      # The image has PostgreSQL. Hiding it leaves the tests with SQLite and the simulated SQL Server.
      - if: runner.os == 'Windows'
        shell: bash
        run: echo 'LEASEHOLD_POSTGRES_BIN=C:/nonexistent' >> "$GITHUB_ENV"
      - run: go test -timeout 30m ./...
  sqlserver:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { version: 2019, database: master }
          - { version: 2022, database: master }
          - { version: 2025, database: optimized }
    runs-on: ubuntu-24.04
    timeout-minutes: 120 # the tests may take an hour, as in TESTING.md, and the benchmarks follow
    services:
      mssql:
        image: mcr.microsoft.com/mssql/server:${{ matrix.version }}-latest
        env:
          ACCEPT_EULA: "Y"
          MSSQL_SA_PASSWORD: Leasehold-Test1
        ports: ["1433:1433"]
        options: >-
          --health-cmd "/opt/mssql-tools18/bin/sqlcmd -C -S localhost -U sa -P Leasehold-Test1 -Q 'SELECT 1'"
          --health-interval 5s
          --health-timeout 5s
          --health-retries 30
    env:
      # The image also has PostgreSQL and MySQL. Other jobs test those, so this one must not find them.
      LEASEHOLD_POSTGRES_BIN: /nonexistent
      LEASEHOLD_MYSQL_BIN: /nonexistent
      GODEBUG: x509negativeserial=1 # some images give their certificate a negative serial number, which Go rejects
      LEASEHOLD_MSSQL_DSN: sqlserver://sa:Leasehold-Test1@localhost:1433?database=${{ matrix.database }}&encrypt=true&TrustServerCertificate=true
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true # the go.mod files need a recent patch
      - name: Create a database that locks like Azure SQL Database
        if: matrix.database == 'optimized'
        run: >-
          docker exec ${{ job.services.mssql.id }} /opt/mssql-tools18/bin/sqlcmd -b -C -S localhost -U sa -P Leasehold-Test1 -Q
          "CREATE DATABASE optimized;
          ALTER DATABASE optimized SET ACCELERATED_DATABASE_RECOVERY = ON;
          ALTER DATABASE optimized SET READ_COMMITTED_SNAPSHOT ON;
          ALTER DATABASE optimized SET OPTIMIZED_LOCKING = ON;"
      # The tests of these packages read LEASEHOLD_MSSQL_DSN. gotestsum lists what was skipped.
      - run: go tool -modfile=tools/go.mod gotestsum -- -timeout 1h ./store/mssql ./chaos_test ./cmd/leasehold
      - run: go test -timeout 30m -run '^$' -bench 'SQLServer/server|Processes/^SQL_Server' ./benchmarks
