package main

const runLong = `Run COMMAND while holding the lock NAME. The lock is taken first, renewed while
the command runs, and released when it has ended. There is no shell in between:
COMMAND gets its arguments and its standard input, output and error untouched.

The lock covers all processes that COMMAND starts. Those that outlive it have
3 s to finish (at most --grace), then get SIGTERM, and SIGKILL after --grace.
Then the lock is released. A daemon (setsid) stays, without the lock, but only
if COMMAND ends by itself.

If the lock is held, run says who holds it and waits. It also waits for a store
that does not answer. --try does not wait, and --wait limits the waiting. Times
are seconds (5, 0.5) or have a unit (500ms, 10m, 1h30m, 3d).

A scheduled job needs --min-hold, or a short one runs on several machines: their
clocks differ, and the lock is free again before the last of them asks. With
--min-hold the name stays closed for TIME after the grant, also if COMMAND fails
or the machine dies, and a later run skips the job. It waits for no holder, but
it waits for the store, for half of TIME and at most 5m. Choose a TIME that is
more than twice the difference between the clocks, and shorter than the interval
of the job minus that difference. With --reopen-on-failure a COMMAND that fails
frees the name at once. "leasehold history" shows how each run has ended.

A job that hangs would keep all later runs out, so give it --max-hold too: then
it gets SIGTERM, and SIGKILL after --grace. A run that is skipped because the
job is paused, broken or still at work after --min-hold says so even with -E 0.

With --slots N the lock is a semaphore: up to N commands run at once. Each holds
one of the locks "NAME", "NAME (2)" … "NAME (N)", as list shows them. Tokens and
--min-hold apply to each slot, so at most N commands start within --min-hold.

If the lock cannot be renewed, the command gets SIGTERM in time to end, and
SIGKILL before anyone else can get the lock. With the default times that is
18.5 s and 27 s after the last renewal. If an operator breaks the lock, the
command gets SIGTERM too, and has what is left of that time. It gets SIGKILL at
once if the lock is lost in another way or if leasehold is killed, and when the
lock is about to expire if leasehold is suspended. This includes daemons.

run cannot stop processes of another user, and warns if it sees one: write
sudo leasehold run …, not leasehold run … -- sudo. Nor can it stop work that a
service does for COMMAND, such as a container of docker run.

HUP, INT, QUIT, TERM, USR1, USR2 and WINCH are forwarded to the command.
After INT, QUIT or TERM the command has --grace to end, while the lock is kept.
A second INT kills it at once.

On Windows, Ctrl+Break stands for SIGTERM, and no process stays as a daemon.
The arguments of a .cmd or .bat file cannot contain %, " or a line break.

A NAME that begins with a dash needs a -- before it: run -- -NAME -- COMMAND

The command finds these variables in its environment:

    LEASEHOLD_NAME    the name of the lock
    LEASEHOLD_SLOT    with --slots: the number of the slot, from 1 to N
    LEASEHOLD_OWNER   this grant, as list --wide and show print it
    LEASEHOLD_TOKEN   the fencing token, a number that is greater for every
                      later holder: a resource that refuses smaller ones is
                      safe from a holder that was frozen
    LEASEHOLD_HELD    the owners of all enclosing runs, one per line
    LEASEHOLD_STORE   the store, without a password

If COMMAND runs leasehold, it uses the same store. It needs the password in a
file, and --schema, --table and --replica again.

Exit codes:

    the command's own, or 128 plus the number of the signal that ended it
    64   wrong usage, or an enclosing run holds the lock NAME
    69   the store is not available (--try, --wait, --min-hold)
    71   the system cannot start a process
    75   the lock is held (--try, --wait, --min-hold; --held-code changes it)
    78   the store or its configuration must be changed
    79   the lock was lost while the command ran
    80   the command was stopped at --max-hold
    126  COMMAND cannot be executed
    127  COMMAND was not found
    128 plus the number of a signal (INT: 130, TERM: 143)
         it came before the command was started, or the command had to be
         killed after it

Left out on purpose:

    shared locks                 readers use --slots, a writer takes each slot
    -c 'SHELL COMMAND'           write -- sh -c 'SHELL COMMAND'
    holding without a command    nothing would stop the work at a loss`

const runExample = `  # cron: one machine runs it each night, the others skip it silently
  LEASEHOLD_STORE=sqlserver://app@db.example.com?database=app
  LEASEHOLD_PASSWORD_FILE=/etc/leasehold/password
  0 3 * * *  leasehold run report --min-hold 10m --max-hold 2h -E 0 -- ./report

  # a systemd timer on each machine: likewise
  [Service]
  Type=oneshot
  Environment=LEASEHOLD_STORE=sqlserver://app@db.example.com?database=app
  Environment=LEASEHOLD_PASSWORD_FILE=/etc/leasehold/password
  ExecStart=/usr/bin/leasehold run purge --min-hold 1m --max-hold 1h -E 0 -- \
    /usr/bin/purge

  # a systemd service: one instance works, the others wait to take over
  [Service]
  Environment=LEASEHOLD_STORE=sqlite:/var/lib/app/leases.db
  ExecStart=/usr/bin/leasehold run app-leader -- /usr/bin/app
  Restart=always
  RestartSec=10
  RestartPreventExitStatus=64
  KillMode=mixed

  # Kubernetes CronJob, which may start two jobs for one time: one of them runs.
  # If it fails, the Job's next try runs it again. After a crash of the pod the
  # name stays closed for the 5m: a try in that time skips it, and exits with 0.
  containers:
  - name: report
    image: example/report
    command: [leasehold, run, report, --min-hold, 5m, --reopen-on-failure,
              --max-hold, 2h, -E, "0", --, /report]
    env:
    - name: LEASEHOLD_STORE
      valueFrom: {secretKeyRef: {name: leasehold, key: store}}

  # at most five exports at a time, on all machines together
  leasehold run --slots 5 exports -- ./export.sh

  # a script that takes the lock itself, at its beginning
  [ "$LEASEHOLD_NAME" = deploy ] || exec leasehold run deploy -- "$0" "$@"

  # a script that tells the outcomes apart
  leasehold run deploy --wait 5m --metadata "by $USER" -- ./deploy.sh
  case $? in
    0)  echo "deployed" ;;
    75) echo "another deployment is running" ;;
    79) echo "the lock was lost, the deployment stopped half-way"; exit 1 ;;
    *)  exit 1 ;;
  esac`
