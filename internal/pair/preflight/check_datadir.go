package preflight

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"

	"twok/arbiter"
	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

func checkDataDir(f *Facts) check.Result {
	d := f.Dir
	switch {
	case f.DiskFailure() != nil:
		return refuse(failover.DiskFailing.Remedy(), "%s: %v", failover.DiskFailing, f.DiskFailure())
	case f.lacksAccess():
		return refuse("run the agent as a user who can access that directory; pass --run-as root to "+
			"the installer", "%v", cmp.Or(d.Err, d.Write))
	case f.Etcd.Dir != "":
		return refuse(
			"set --data-dir "+f.Etcd.Dir+", or the URLs of the etcd that uses "+f.Settings.DataDir,
			"the etcd at %s uses %s, not %s", f.Settings.ClientURL, f.Etcd.Dir, f.Settings.DataDir)
	case errors.Is(d.Err, fs.ErrNotExist):
		return refuse("set --data-dir to etcd's data directory; start etcd once, so that it creates "+
			"the directory",
			"%s does not exist", f.Settings.DataDir)
	case d.Err != nil:
		return refuse("", "%v", d.Err)
	case !d.IsDir:
		return refuse("", "%s is not a directory", f.Settings.DataDir)
	case errors.Is(d.Write, syscall.EROFS):
		return refuse("if the file system is mounted read-write, the sandbox of the agent's unit is "+
			"the cause: restart the agent, and add the directory to its ReadWritePaths",
			"data-unwritable: %v", d.Write)
	case d.Write != nil:
		return refuse("", "data-unwritable: %v", d.Write)
	case d.User != 0 && d.User != d.Owner:
		return refuse("", "%s belongs to user %d, but the agent runs as user %d: etcd would be unable "+
			"to open the files that the agent writes", f.Settings.DataDir, d.Owner, d.User)
	case f.Etcd.Err == nil && f.Etcd.Member != 0 && f.Etcd.Data != 0 && f.Etcd.Member != f.Etcd.Data:
		return refuse("set --client-url and --peer-url to those of the etcd that runs on this --data-dir",
			"the data belongs to member %s, but %s is member %s",
			arbiter.FormatID(f.Etcd.Data), f.Settings.ClientURL, arbiter.FormatID(f.Etcd.Member))
	case d.StateFile != nil:
		return refuseWithoutBarring("check the file's owner; without this file, rollbacks of the store "+
			"and clones of the disk are not detected", "the agent's state file: %v", d.StateFile)
	}
	return ok("%s, owned by user %d, writable", f.Settings.DataDir, d.Owner)
}

func checkWALDir(f *Facts) check.Result {
	t := f.Trial
	p := f.Process
	inside := filepath.Join("member", "wal")
	switch {
	case t.FileSystem == "" && f.Dir.Err == nil:
		return unchecked("", "not checked: the member directory was not seen")
	case t.Link != "":
		return refuse("", "%s is a symbolic link", t.Link)
	case t.Mount != "" && filepath.Base(t.Mount) == "wal":
		return refuse("", "%s is on a separate mount", t.Mount)
	case p.FlagsErr == nil && p.Flags.WALDir != "" &&
		!etcdprocess.SamePath(p.Flags.WALDir, filepath.Join(p.Flags.DataDir, inside)) &&
		!etcdprocess.SamePath(p.Flags.WALDir, filepath.Join(f.Settings.DataDir, inside)):
		return refuse("", "etcd was started with --wal-dir %s", p.Flags.WALDir)
	case errors.Is(f.Locks.DB, fs.ErrNotExist) && f.Locks.WAL != nil:
		return refuseWithoutBarring("start etcd once", "etcd has never run here: no database and no WAL")
	case f.Locks.WAL != nil && p.FlagsErr != nil:
		return unchecked("",
			"etcd's flags are not known, and there is no WAL in the data directory: %v", f.Locks.WAL)
	}
	return ok("the WAL is %s", filepath.Join(f.Settings.DataDir, inside))
}

func checkLocks(f *Facts) check.Result {
	l := f.Locks
	p := f.Process
	switch {
	case !l.Seen:
		return unchecked("", "not checked")
	case errors.Is(l.DB, fs.ErrNotExist):
		return refuseWithoutBarring("start etcd once", "etcd has never run here: %v", l.DB)
	case l.DB != nil:
		return refuse("etcd's user must own this file, which a tool that ran as root may have "+
			"replaced; run the agent as that user or as root", "%v", l.DB)
	case errors.Is(l.WAL, walsurgery.ErrNoWAL): // a rejoin makes one
		return refuseWithoutBarring("", "%v", l.WAL)
	case l.WAL != nil:
		return refuse("", "%v", l.WAL)
	case l.Trial != nil:
		return refuse("", "lock test in the data directory: %v", l.Trial)
	case p.Running != l.WALHeld && !p.Waiting && p.Err == nil && f.Etcd.Err != nil:
		return unchecked("make sure that etcd responds first",
			"not checked: etcd may be starting or exiting")
	case p.Running && !p.Waiting && !l.WALHeld:
		return refuse("", "etcd (process %d) is running, but its lock on the WAL of this directory is "+
			"not visible: is another directory mounted there for etcd?", p.PID)
	case p.Running && p.Waiting:
		return refuseWithoutBarring("if twok status shows that this member waits or is fenced, its "+
			"agent holds the lock on purpose; otherwise see /proc/locks for the process that does",
			"etcd (process %d) is waiting for the lock on its database", p.PID)
	case p.Running:
		return ok("held by etcd")
	case l.WALHeld:
		return refuse("run the agent in etcd's PID namespace or the host's, "+
			"as etcd's user or with CAP_SYS_PTRACE",
			"lock-failed: a process that the agent cannot see holds the WAL")
	}
	return ok("free")
}

func checkExchange(f *Facts) check.Result {
	t := f.Trial
	switch {
	case t.Mount != "" && filepath.Base(t.Mount) != "wal":
		return refuse("mount its parent instead", "%s is a mount point: it cannot be exchanged", t.Mount)
	case t.Exchange != nil:
		return refuse("", "%v", t.Exchange)
	case t.FileSystem == "":
		return unchecked("", "not tried: the member directory was not seen")
	case t.Overlay:
		return warn("put the data directory on a volume: a directory in the image's layers cannot "+
			"be exchanged",
			"on an overlay file system, where only directories that are not part of the image can "+
				"be exchanged")
	}
	return ok("RENAME_EXCHANGE works (%s)", t.FileSystem)
}

func checkFreeSpace(f *Facts) check.Result {
	s := f.Space
	switch {
	case errors.Is(s.Err, walsurgery.ErrNoSpace):
		return refuse(failover.DiskFull.Remedy(), "%s: %v", failover.DiskFull, s.Err)
	case s.Err == nil && s.Need == 0:
		return unchecked("", "not checked")
	case s.Err != nil:
		return unchecked("fix the other data directory checks first",
			"not checked: %v", s.Err)
	}
	if s.Free < 2*s.Need {
		return warn("", "%d MB free, %d MB needed: less than twice that", s.Free>>20, s.Need>>20)
	}
	return ok("%d MB free, %d MB needed", s.Free>>20, s.Need>>20)
}
