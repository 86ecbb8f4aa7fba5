// Package procgroup runs a command and all its descendants as one group, and kills them at a deadline.
//
// A command under a lock must be dead before the lock expires. Package os/exec cannot guarantee that: it kills only the
// direct child, and it kills nothing if the calling process has itself been killed or stopped. This package covers
// those cases, whatever process groups or sessions the descendants create. It knows nothing about leases. The caller,
// which is the CLI, sets a deadline and moves it after each renewal:
//
//	g, err := procgroup.Start(streams)
//	…
//	defer g.Close()
//	g.Deadline(procgroup.BootClock() + 27*time.Second)
//	err = g.Exec(argv, env)
//	for e := range g.Events() { … } // Exited when the command exits, and Gone after the last descendant
//
// # How it works
//
// A second process, the supervisor, starts the command and enforces the deadline. The supervisor is the CLI's own
// executable, started with a special argv[0] that [Main] recognizes. Three pipes connect the two processes: one for
// deadlines, one for the command to start, and one for the supervisor's reports. Each process watches the other:
//
//   - When the deadline passes, the supervisor kills the group.
//   - If the CLI dies, the deadline pipe closes, and the supervisor kills the group.
//   - If the supervisor dies, the CLI kills the group and reports [ErrSupervisorDied].
//   - If the supervisor is stopped, the CLI continues it (except on Windows).
//   - When the last process has exited, the supervisor reports that and exits.
//
// Each operating system has its own implementation of the type tree, which finds the processes of the group:
//
//   - On Linux, the supervisor is a child subreaper, so orphans become its children. The group is all its descendants,
//     and has ended when the supervisor has no child left. The CLI is a subreaper too, and inherits the processes if
//     the supervisor dies. A program that uses this package can therefore have only one Group at a time, and must keep
//     its other children in its own process group.
//   - On macOS, the group consists of the process groups of the supervisor and the command, with their descendants.
//   - On Windows, the group is a Job Object. The supervisor joins it first, so the command starts inside it.
//
// A listing of the processes can be slow, so no deadline waits for one, and a kill begins without one. On Linux, a
// listing visits only the supervisor's descendants, so its cost does not depend on what else runs on the machine.
//
// # Limits
//
//   - Processes that this user may not signal, such as those under sudo, cannot be killed. [Group.Processes] marks
//     them, and [Gone] is reported only after they have exited.
//   - Work that a service such as Docker, systemd, at or WMI starts for the command is not part of the group.
//   - On macOS, and where /proc belongs to another PID namespace, orphans in other process groups are not found.
//   - On macOS, and on Linux without CONFIG_PROC_CHILDREN, a listing reads the whole process table. Until it has
//     finished, a kill only stops the command, and the process group that the command may have created. It can
//     also miss a chain of processes that each fork into a new session and exit, even while the supervisor lives.
//   - After the supervisor's death, the CLI also kills the orphans of its other children, if they are younger than the
//     supervisor and have a new process group or session. It cannot tell them from those of the command.
//   - Nothing enforces the deadline while both the CLI and the supervisor are stopped.
//   - If both are killed at the same time, Linux kills only the process groups of the supervisor and the command, and
//     macOS kills nothing. Windows still kills every process.
package procgroup
