// Package supervise runs a command for no longer than a lease allows.
//
// Three processes take part, each in a process group of its own:
//
//	holder      this program, which renews the lease
//	└ watchdog  this program again, which never reaches its main function
//	  └ command with all the processes that it starts
//
// The holder keeps sending the lease's deadline to the watchdog. When the deadline passes or the
// holder's socket closes, the watchdog sends SIGTERM to the command's group, and later SIGKILL. So
// the command ends in time even if the holder is stopped or killed. If the watchdog dies instead,
// the holder kills the group, whose ID the watchdog reports right after the start. The watchdog is
// the command's parent, so no command starts without it. It writes to no stream, because a full pipe
// or a paused terminal would block it.
//
// On Linux, the command's descendants in other groups are ended and awaited too, unless they have
// left the session, as a daemon does.
//
// If the holder and the watchdog are both stopped or killed, Linux kills only the command's first
// process, when the watchdog dies. If only the watchdog is killed, a process escapes if it has both
// left the command's group and cleared its environment.
package supervise
