// Package process finds, stops, starts and supervises the etcd of one data directory.
//
// Two modes behind one interface, [Etcd]:
//
//   - signal (recommended): etcd is somebody else's process (kubelet, systemd, Talos). It is
//     found, signalled and watched, never started. Whoever runs it restarts it. Needs a shared or
//     the host's PID namespace, and etcd's user or CAP_SYS_PTRACE.
//   - supervise: etcd is a child of the agent (`twok agent … -- etcd …flags…`).
//
// [FindLocal] returns the one etcd of this machine, with its data directory, flags, user and unit.
//
// How etcd is found: a process that has the inode of member/snap/db, or of a WAL segment, open for
// writing (/proc/PID/fd, /proc/PID/fdinfo). That holds across mount namespaces, for an etcd that
// waits for the flock, and needs no knowledge of command lines. WAL segments count because
// an online defrag closes the database for a moment. Readers (tar, cp) are not matched, nor are
// tools (etcdutl, bbolt), which listen on no port and are not called etcd. Never
// matched: this process and every process of the same executable, which covers its children between
// fork and exec (they have a copy of the lock's descriptor) and other twok commands.
//
// States in supervise mode (one goroutine, Run, starts processes; all under one mutex):
//
//	held      Stop was called, or MayStart said no. Nothing runs or starts. Start, Restart → due.
//	due       Something is to be started when the backoff is over. An etcd that already runs on the
//	          data directory (an orphan of a killed agent) is adopted instead. The first start
//	          after Stop relies on a search of the last ScanInterval, if there was one.
//	running   A child or an adopted process. Its end → due, with backoff unless it was asked for.
//
// Invariants:
//
//  1. Stop returns nil only when every etcd of the data directory that was there at the call is
//     gone: all threads ended, files closed, locks free, ports closed (F15). A child is also
//     reaped: no zombie is left. An adopted process is reaped by its own parent.
//  2. After Stop, even a failed one, supervise mode starts nothing until Start or Restart.
//  3. A process is signalled through a pidfd that was checked against its start time: never a
//     successor with the same number.
//  4. A paused (SIGSTOP) or hung etcd does not delay Stop (F13). Nothing here asks etcd.
//  5. The end of Run's context stops etcd in supervise mode and leaves it alone in signal mode. No
//     membership is touched (F4).
//  6. Restarts are never given up; the backoff is capped (F18). Exit codes decide nothing.
//  7. A child has its own process group, so a Ctrl-C at the terminal reaches only the agent, which
//     decides. It has no parent-death signal, so a killed agent leaves etcd running (F19), and the
//     next agent adopts it. Its output should be a file or a terminal, because a pipe into the
//     agent breaks when the agent ends, and etcd dies of SIGPIPE at its next log line.
//
// Linux 5.3 or later (pidfd_open).
package process
