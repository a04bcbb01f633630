package preflight

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/failover"
	"twok/internal/pair/probe"
	"twok/walsurgery"
)

var update = flag.Bool("update", false, "rewrite the golden files")

var now = time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)

var etcdService = etcdprocess.Manager{Unit: "etcd.service"}

// fit are the facts of a member with which nothing is wrong.
func fit() *Facts {
	day := 24 * time.Hour
	cert := func(what string, local bool) Certificate {
		return Certificate{What: what, Local: local, NotBefore: now.Add(-day), NotAfter: now.Add(90 * day)}
	}
	own := cert("--client-cert", true)
	peer := cert("--peer-cert", true)
	return &Facts{
		Now: now,
		Settings: AgentSettings{DataDir: "/data", ClientURL: "https://10.0.0.1:2379", PeerURL: "https://10.0.0.1:2380",
			ClaimAfter: 20 * time.Second, Election: time.Second, HealthListen: "127.0.0.1:7380"},
		Dir:   Dir{IsDir: true, Owner: 123, User: 123},
		Locks: Locks{Seen: true, WALHeld: true},
		Trial: Trial{FileSystem: "xfs"},
		Space: Space{Free: 40 << 30, Need: 192 << 20},
		Process: Process{
			Process: etcdprocess.Process{Mode: etcdprocess.ModeSignal, Running: true, StartID: etcdprocess.StartID{PID: 4711}},
			Flags:   etcdprocess.Flags{PreVote: true, DataDir: "/data", Election: time.Second}, Version: "3.6.16",
			Restarter: Restarter{Manager: etcdService, Service: etcdprocess.Service{Restart: "always"}},
			Next:      etcdprocess.Next{Version: "3.6.16"},
		},
		Etcd: Etcd{Version: "3.6.16", Cluster: 0xc, Member: 0xa, Leader: 0xb, Voters: []string{"a", "b"}, Listed: true, HasToken: true,
			PeerURLs: []string{"https://10.0.0.1:2380"}},
		Rejoin: RejoinCalls{Tried: true},
		Other:  []Other{{Name: "b", Version: "3.6.15"}},
		Client: Certificates{TLS: true, Own: &own, Served: []Certificate{cert("https://10.0.0.1:2379", true), cert("https://10.0.0.2:2379", false)}},
		Peer:   Certificates{TLS: true, Own: &peer, Served: []Certificate{cert("https://10.0.0.1:2380", true), cert("https://10.0.0.2:2380", false)}},
		Arbiter: Arbiter{
			Probed: true, CircularChecked: true, Status: failover.Readable, Record: "5c1f", Cluster: 0xc, Generation: 7,
			Report: probe.Report{Rounds: 10, Read: probe.Latency{P50: 2345 * time.Microsecond, P99: 9 * time.Millisecond},
				Swap: probe.Latency{P50: 5 * time.Millisecond, P99: 31456 * time.Microsecond}},
			Written: now.Add(-time.Minute), Armed: true, Evaluated: true,
		},
	}
}

// A member with which nothing is wrong passes every check.
func TestFit(t *testing.T) {
	for _, r := range Run(fit()) {
		if r.State != check.OK || r.Remedy != "" {
			t.Errorf("%+v", r)
		}
	}
}

// Nothing seen is nothing passed: without any fact every check that looks at something refuses or
// warns.
func TestNothingSeenIsNoPass(t *testing.T) {
	var passed []string
	for _, r := range Run(&Facts{Now: now}) {
		if r.State == check.OK {
			passed = append(passed, r.Name)
		}
	}
	// The settings say that there is no TLS; there is no record to compare clocks with.
	want := []string{"settings", "client-certificate", "peer-certificate", "arbiter-certificate",
		"clock"}
	if !slices.Equal(passed, want) {
		t.Errorf("%q pass without a fact, want %q", passed, want)
	}
}

var errBoom = errors.New("boom")

// what is wrong, one thing each; the check that has to notice, and how.
var wrong = []struct {
	name  string
	spoil func(*Facts)
	check string
	state check.State
	says  string // of the detail
	does  string // of the remedy
	also  string // other checks that may notice it too, by name
}{
	{"a setting that cannot be taken", func(f *Facts) {
		f.Settings.Inherited.Problems = []etcdsettings.Problem{{What: "no clientAuth", Remedy: "give --client-cert"}}
	}, "settings", check.Refused, "no clientAuth", "--client-cert", ""},
	{"an unknown variable", func(f *Facts) {
		f.Settings.Warnings = []etcdsettings.Problem{{What: "TWOK_MOD", Remedy: "TWOK_MODE"}}
	}, "settings", check.Warning, "TWOK_MOD", "TWOK_MODE", ""},
	{"a unit that loads the agent's settings", func(f *Facts) {
		f.Process.Restarter.Service.Files = []string{etcdprocess.AgentEnvFile}
	}, "etcd-environment", check.Refused, "loads /etc/twok/agent.env", "service install agent again", ""},
	{"an etcd that was started with them", func(f *Facts) { f.Process.HasSettings = true },
		"etcd-environment", check.Warning, "was started with", "restart etcd", ""},
	{"a supervised etcd that gets the proxy", func(f *Facts) {
		f.Process.Mode, f.Settings.SharedVariables = etcdprocess.ModeSupervise, []string{"HTTPS_PROXY"}
	}, "etcd-environment", check.Warning, "HTTPS_PROXY", "--private-variables", ""},
	{"a client that requires etcd", func(f *Facts) { f.Process.Restarter.Service.Dependents = []string{"patroni.service"} },
		"dependents", check.Warning, "patroni.service", "Wants=etcd.service", "takeover"},
	{"many keys", func(f *Facts) { f.Keys = 900_000 }, "takeover", check.Warning, "about 11s to start with its 900000 keys", "--takeover live", ""},
	{"many keys, and an agent runs", func(f *Facts) { f.Keys, f.Running = 900_000, true }, "takeover", check.OK, "faster here", "", ""},
	{"many keys, and a live takeover", func(f *Facts) { f.Keys, f.Settings.Live = 900_000, true }, "takeover", check.OK, "keeps running", "", ""},
	{"a kubelet", func(f *Facts) { f.Process.Restarter = Restarter{Manager: etcdprocess.Manager{Pod: true}} }, "takeover", check.Warning, "a kubelet", "--takeover live", ""},
	{"a live takeover on a newer etcd", func(f *Facts) { f.Settings.Live, f.Etcd.Version = true, "3.8.0" }, "takeover", check.Warning, "not tested on etcd 3.8.0", "", ""},
	{"a peer port that takes no message", func(f *Facts) { f.Settings.Live, f.Etcd.Messages = true, errBoom }, "takeover", check.Warning, "boom", "", ""},
	{"the same, with many keys and a restart", func(f *Facts) { f.Keys, f.Etcd.Messages = 900_000, errBoom }, "takeover", check.OK, "would not work", "", ""},
	{"a unit that conflicts with etcd's", func(f *Facts) { f.Process.OwnUnit.Conflicts = []string{"etcd.service"} },
		"dependents", check.Warning, "starting etcd.service", "service install agent again", ""},
	{"other peer URLs in the flags", func(f *Facts) {
		f.Process.Flags.Advertises, f.Process.Flags.PeerURLs = true, []string{"https://10.0.0.9:2380"}
	}, "addresses", check.Warning, "10.0.0.9", "member update", ""},
	{"a sandbox", func(f *Facts) { f.Dir.Write, f.Dir.Sandboxed = syscall.EROFS, true }, "data-dir", check.Refused, "read-only", "ReadWritePaths", ""},
	{"a disk that has turned read-only", func(f *Facts) { f.Dir.Write = syscall.EROFS }, "data-dir", check.Refused, "disk-failing", "dmesg", ""},
	{"a disk with errors", func(f *Facts) { f.Dir.Err = syscall.EIO }, "data-dir", check.Refused, "input/output error", "dmesg", ""},
	{"a peer port that gives no hash", func(f *Facts) { f.Rejoin.Err = errBoom }, "rejoin", check.Refused, "boom", "peer certificate", ""},
	{"entries of 3.5", func(f *Facts) { f.OldEntries.Last = 7 }, "etcd-upgrade", check.Warning, "at index 7", "snapshot", ""},
	{"a snapshot after them", func(f *Facts) { f.OldEntries = OldEntries{Last: 7, Snapshot: 7} }, "etcd-upgrade", check.OK, "", "", ""},
	{"3.7 is installed for them", func(f *Facts) { f.OldEntries.Last, f.Process.Next.Version = 7, "3.7.3" },
		"etcd-upgrade", check.Refused, "the installed etcd 3.7", "keep etcd 3.6", ""},
	{"a 3.7 that skips them", func(f *Facts) { f.OldEntries.Last, f.Process.Next.Version = 7, "3.7.4" },
		"etcd-upgrade", check.OK, "skips", "", ""},
	{"kubeadm's first node", func(f *Facts) {
		f.Running, f.Process.Restarter = true, Restarter{Manager: etcdprocess.Manager{Pod: true}}
		f.Process.Flags.Founds, f.Process.Flags.PeerTLS.Cert = true, "/etc/kubernetes/pki/etcd/peer.crt"
	}, "initial-cluster", check.OK, "starts before the kubelet", "", ""},
	{"k3s", func(f *Facts) { f.Process.K3s = true }, "etcd-process", check.Refused, "k3s is not supported", "external datastore", ""},
	{"auto-tls", func(f *Facts) { f.Peer.Unverified = true }, "peer-certificate", check.Warning, "auto-tls", "CA", ""},
	{"no directory", func(f *Facts) { f.Dir = Dir{Err: fs.ErrNotExist} }, "data-dir", check.Refused, "/data does not exist", "--data-dir", ""},
	{"directory not seen", func(f *Facts) { f.Dir = Dir{Err: errBoom} }, "data-dir", check.Refused, "boom", "", ""},
	{"a file", func(f *Facts) { f.Dir.IsDir = false }, "data-dir", check.Refused, "not a directory", "", ""},
	{"not writable", func(f *Facts) { f.Dir.Write = fs.ErrPermission }, "data-dir", check.Refused, "data-unwritable", "root", ""},
	{"another user's", func(f *Facts) { f.Dir.User = 9 }, "data-dir", check.Refused, "user 123, but the agent runs as user 9", "", ""},
	{"another member's URLs", func(f *Facts) { f.Etcd.Data = 0xb }, "data-dir", check.Refused, "the data belongs to member 000000000000000b, but https://10.0.0.1:2379 is member 000000000000000a", "--client-url and --peer-url", ""},
	{"another directory's URLs", func(f *Facts) { f.Etcd.Dir = "/var/lib/etcd" }, "data-dir", check.Refused, "the etcd at https://10.0.0.1:2379 uses /var/lib/etcd, not /data", "--data-dir /var/lib/etcd", ""},
	{"state file unreadable", func(f *Facts) { f.Dir.StateFile = errBoom }, "data-dir", check.Refused, "state file: boom", "owner", ""},
	{"--wal-dir", func(f *Facts) { f.Process.Flags.WALDir = "/fast/wal" }, "wal-dir", check.Refused, "--wal-dir /fast/wal", "without --wal-dir", ""},
	{"own mount", func(f *Facts) { f.Trial.Mount = "/data/member/wal" }, "wal-dir", check.Refused, "separate mount", "", ""},
	{"symlink", func(f *Facts) { f.Trial.Link = "/data/member/wal" }, "wal-dir", check.Refused, "symbolic link", "", ""},
	{"no WAL, flags unknown", func(f *Facts) { f.Locks.WAL, f.Process.FlagsErr = walsurgery.ErrNoWAL, errBoom }, "wal-dir", check.NotChecked, "no WAL", "", "locks etcd-flags timing initial-cluster addresses"},
	{"etcd never ran", func(f *Facts) { f.Locks.WAL, f.Locks.DB = walsurgery.ErrNoWAL, fs.ErrNotExist }, "locks", check.Refused, "never run", "start etcd once", "wal-dir"},
	{"etcd never ran, so no WAL", func(f *Facts) { f.Locks.WAL, f.Locks.DB = walsurgery.ErrNoWAL, fs.ErrNotExist }, "wal-dir", check.Refused, "never run", "start etcd once", "locks"},
	{"database unreadable", func(f *Facts) { f.Locks.DB = fs.ErrPermission }, "locks", check.Refused, "permission", "root", ""},
	{"WAL missing", func(f *Facts) { f.Locks.WAL = walsurgery.ErrNoWAL }, "locks", check.Refused, "no WAL", "", ""},
	{"no locks here", func(f *Facts) { f.Locks.Trial = errBoom }, "locks", check.Refused, "boom", "local file system", ""},
	{"etcd's WAL elsewhere", func(f *Facts) { f.Locks.WALHeld = false }, "locks", check.Refused, "another directory", "", ""},
	{"etcd waits", func(f *Facts) { f.Process.Waiting = true }, "locks", check.Refused, "waiting for the lock", "/proc/locks", ""},
	{"somebody unseen", func(f *Facts) { f.Process.Running = false }, "locks", check.Refused, "lock-failed", "PID namespace", "etcd-process etcd-signal etcd-restart start-limit initial-cluster next-start etcd-environment dependents"},
	{"member is a mount", func(f *Facts) { f.Trial.Mount = "/data/member" }, "exchange", check.Refused, "mount point", "parent", ""},
	{"no exchange", func(f *Facts) { f.Trial.Exchange = walsurgery.ErrCannotExchange }, "exchange", check.Refused, "", "ext4, xfs", ""},
	{"overlay", func(f *Facts) { f.Trial.Overlay = true }, "exchange", check.Warning, "overlay", "volume", ""},
	{"disk full", func(f *Facts) { f.Space.Err = walsurgery.ErrNoSpace }, "free-space", check.Refused, "disk-full", "128 MB", ""},
	{"disk nearly full", func(f *Facts) { f.Space.Free = 200 << 20 }, "free-space", check.Warning, "200 MB free, 192 MB needed", "", ""},
	{"space not seen", func(f *Facts) { f.Space.Err = errBoom }, "free-space", check.NotChecked, "not checked", "", ""},
	{"not allowed to look", func(f *Facts) {
		f.Process.Running, f.Process.Err, f.Locks.WALHeld = false, etcdprocess.ErrNoAccess, false
	}, "etcd-process", check.Refused, "CAP_SYS_PTRACE", "", "etcd-signal etcd-restart start-limit initial-cluster next-start etcd-environment dependents"},
	{"etcd is down", func(f *Facts) { f.Process.Running, f.Locks.WALHeld = false, false }, "etcd-process", check.Refused, "etcd-down", "start etcd", "etcd-signal etcd-restart start-limit initial-cluster next-start etcd-environment dependents"},
	{"nobody supervises yet", func(f *Facts) {
		f.Process.Running, f.Locks.WALHeld, f.Process.Mode = false, false, etcdprocess.ModeSupervise
	}, "etcd-process", check.Refused, "etcd-down", "the agent, which starts etcd", ""},
	{"two etcds", func(f *Facts) { f.Process.Others = 1 }, "etcd-process", check.Refused, "2 processes", "stop all but one", ""},
	{"paused", func(f *Facts) { f.Process.Paused = true }, "etcd-process", check.Refused, "paused", "SIGCONT", ""},
	{"not to be signalled", func(f *Facts) { f.Process.Signal = fs.ErrPermission }, "etcd-signal", check.Refused, "4711", "CAP_KILL", ""},
	{"a unit that nobody starts again", func(f *Facts) {
		f.Process.Restarter = Restarter{Manager: etcdService, Service: etcdprocess.Service{Restart: "on-failure"}}
	}, "etcd-restart", check.Refused, "etcd.service has Restart=on-failure", "systemctl edit etcd.service", ""},
	{"systemd does not answer", func(f *Facts) { f.Process.Restarter = Restarter{Manager: etcdService, Err: errBoom} }, "etcd-restart", check.Warning, "boom", "restart whenever", "start-limit dependents"},
	{"a start limit", func(f *Facts) { f.Process.Restarter.Service.StartLimit = "1min 30s" }, "start-limit", check.Warning, "TimeoutStartSec=1min 30s", "TimeoutStartSec=infinity for etcd.service", ""},
	{"itself alone in --initial-cluster", func(f *Facts) { f.Process.Flags.Founds = true }, "initial-cluster", check.Warning, "bootstrap a new cluster", "list both in", ""},
	{"no time to try its flags", func(f *Facts) { f.Process.Next.Err = etcdprocess.ErrUntried }, "next-start", check.NotChecked, "could not be tested", "check again", ""},
	{"no time to ask for its version", func(f *Facts) { f.Process.VersionErr = etcdprocess.ErrUntried }, "etcd-version", check.NotChecked, "could not be tested", "", "mixed-versions"},
	{"a corruption alarm", func(f *Facts) { f.Etcd.Errors = []string{"alarm:CORRUPT"} }, "etcd-answers", check.Refused, "CORRUPT", "replace the data", ""},
	{"a typo in its flags", func(f *Facts) { f.Process.Next.Err = errBoom }, "next-start", check.Refused, "boom", "flags", ""},
	{"half an upgrade", func(f *Facts) { f.Process.Next.Changed = []string{"/usr/bin/etcd (etcd 3.7.3 now)"} }, "next-start", check.Warning, "changed since etcd started: /usr/bin/etcd", "restart etcd now", ""},
	{"a wrapper starts it", func(f *Facts) { f.Process.Next.Version = "" }, "next-start", check.OK, "wrapper", "", ""},
	{"neither unit nor pod", func(f *Facts) { f.Process.Restarter = Restarter{} }, "etcd-restart", check.Warning, "not belong to a pod, a container or a systemd unit", "restart whenever", ""},
	{"no version", func(f *Facts) { f.Process.VersionErr = errBoom }, "etcd-version", check.Refused, "etcd-never-seen", "3.5, 3.6 or 3.7", "mixed-versions"},
	{"no version, no etcd", func(f *Facts) {
		f.Process.VersionErr, f.Process.Running, f.Locks.WALHeld = errBoom, false, false
	}, "etcd-version", check.NotChecked, "etcd-never-seen", "3.5, 3.6 or 3.7", "etcd-process etcd-signal etcd-restart start-limit initial-cluster next-start mixed-versions etcd-environment dependents"},
	{"etcd 3.4", func(f *Facts) { f.Process.Version = "3.4.30" }, "etcd-version", check.Refused, "3.4.30", "3.5, 3.6 or 3.7", "mixed-versions"},
	{"etcd 3.8", func(f *Facts) { f.Process.Version = "3.8.0" }, "etcd-version", check.Refused, "3.8.0", "", "mixed-versions"},
	{"stale reads", func(f *Facts) { f.Process.Version = "3.6.8" }, "etcd-version", check.Warning, "20418", "3.6.9", "mixed-versions"},
	{"lost promotions", func(f *Facts) { f.Process.Version = "3.5.19" }, "etcd-version", check.Refused, "promoted", "3.5.20", "mixed-versions"},
	{"unsafe flags", func(f *Facts) {
		f.Process.Flags.PreVote, f.Process.Flags.UnsafeNoFsync, f.Process.Flags.ForceNewCluster = false, true, true
	}, "etcd-flags", check.Refused, "etcd-unsafe: etcd was given --force-new-cluster, --unsafe-no-fsync, --pre-vote=false", "", ""},
	{"unsafe flag in a file", func(f *Facts) { f.Process.Flags.PreVote, f.Process.Flags.ConfigFile = false, "/etc/etcd.yml" }, "etcd-flags", check.Refused, "--pre-vote=false in /etc/etcd.yml", "", ""},
	{"another directory", func(f *Facts) { f.Process.Mode, f.Process.Flags.DataDir = etcdprocess.ModeSupervise, "/other" }, "etcd-flags", check.Refused, "/other", "same --data-dir", ""},
	{"the next command's directory", func(f *Facts) {
		f.Process.Mode, f.Process.Command = etcdprocess.ModeSupervise, &etcdprocess.Flags{PreVote: true, DataDir: "/other"}
	}, "etcd-flags", check.Refused, "after -- has --data-dir /other, but the agent has /data", "same --data-dir", ""},
	{"the next command is unsafe", func(f *Facts) {
		f.Process.Mode, f.Process.Command = etcdprocess.ModeSupervise, &etcdprocess.Flags{DataDir: "/data", ConfigFile: "/etc/etcd.yml"}
	}, "etcd-flags", check.Refused, "etcd-unsafe: the command after -- has --pre-vote=false in /etc/etcd.yml", "", ""},
	{"no such command", func(f *Facts) {
		f.Process.Mode, f.Process.Command, f.Process.CommandErr = etcdprocess.ModeSupervise, &etcdprocess.Flags{}, errBoom
	}, "etcd-flags", check.Refused, "boom", "own command", ""},
	{"a wrapper", func(f *Facts) {
		f.Process.Mode, f.Process.Command = etcdprocess.ModeSupervise, &etcdprocess.Flags{PreVote: true}
	}, "etcd-flags", check.OK, "no unsafe flags", "", ""},
	{"flags unknown", func(f *Facts) { f.Process.FlagsErr = errBoom }, "etcd-flags", check.Refused, "boom", "as root", "initial-cluster addresses"},
	{"etcd silent", func(f *Facts) { f.Etcd = Etcd{Err: errBoom} }, "etcd-answers", check.Refused, "boom", "--client-url", "voters stored-members addresses takeover"},
	{"no leader", func(f *Facts) { f.Etcd.Leader = 0 }, "etcd-answers", check.Refused, "no-leader", "", ""},
	{"peer port silent", func(f *Facts) { f.Etcd.Peer = errBoom }, "etcd-answers", check.Refused, "boom", "--peer-url", ""},
	{"alarm", func(f *Facts) { f.Etcd.Alarm = true }, "etcd-answers", check.Refused, "NOSPACE", "disarm", ""},
	{"no right to the token", func(f *Facts) { f.Etcd.Token = rpctypes.ErrPermissionDenied },
		"etcd-answers", check.Refused, "permission denied", "root role", ""},
	{"the read of the token is late", func(f *Facts) { f.Etcd.Token = context.DeadlineExceeded },
		"etcd-answers", check.Refused, "deadline", "etcd's log", ""},
	{"no list", func(f *Facts) { f.Etcd = Etcd{Err: errBoom} }, "voters", check.NotChecked, "not checked", "etcd responds", "etcd-answers stored-members addresses takeover"},
	{"three voters", func(f *Facts) { f.Etcd.Voters = []string{"a", "b", "c"} }, "voters", check.Refused, "third-voter: a, b, c", "two voters", ""},
	{"one voter", func(f *Facts) { f.Etcd.Voters = []string{"a"} }, "voters", check.Refused, "only a", "two voters", ""},
	{"alone", func(f *Facts) { f.Etcd.Voters, f.Arbiter.Alone, f.Arbiter.Armed = []string{"a"}, true, false }, "voters", check.Refused, "only copy", "rejoins automatically", "token"},
	{"not a voter", func(f *Facts) { f.Etcd.Listed = false }, "voters", check.Refused, "not one of the voters", "promoted", ""},
	{"a learner", func(f *Facts) { f.Etcd.Learners = []string{"l"} }, "voters", check.Warning, "learner: l", "remove", ""},
	{"no database, since the directory is not etcd's", func(f *Facts) {
		f.Etcd.Dir, f.Etcd.Stored = "/var/lib/etcd", errBoom
	}, "stored-members", check.NotChecked, "boom", "", "data-dir"},
	{"another list in the database", func(f *Facts) { f.Etcd.Stored = errBoom }, "stored-members", check.Refused, "boom", "upgrade etcd", ""},
	{"a stale snapshot", func(f *Facts) { f.Voters = RaftVoters{Check: failover.RaftDiffers, Detail: "only a"} }, "snapshots", check.Warning, "outdated voters: only a", "enforce mode", ""},
	{"an unsafe flag at the next start", func(f *Facts) { f.Process.Next.Unsafe = true }, "etcd-flags", check.Refused, "next start", "do not restart etcd until you have removed --force-new-cluster", ""},
	{"a stale snapshot, and an etcd that is not seen", func(f *Facts) {
		f.Voters = RaftVoters{Check: failover.RaftBeyondRepair, Detail: "only a"}
		f.Process.Running, f.Process.Version, f.Process.VersionErr = false, "", errBoom
	}, "snapshots", check.Warning, "outdated voters", "cannot repair", "locks etcd-process etcd-signal etcd-restart start-limit initial-cluster next-start etcd-environment dependents etcd-version mixed-versions"},
	{"unreadable snapshots", func(f *Facts) { f.Voters.Err = errBoom }, "snapshots", check.NotChecked, "boom", "again", ""},
	{"other unknown", func(f *Facts) { f.Other = nil }, "other-member", check.NotChecked, "not checked", "", "mixed-versions"},
	{"other silent", func(f *Facts) { f.Other[0].Peer = errBoom }, "other-member", check.Refused, "b: boom", "link", ""},
	{"other's client port", func(f *Facts) { f.Other[0].Client = errBoom }, "other-member", check.Refused, "client port: boom", "", ""},
	{"other is myself", func(f *Facts) { f.Other[0].Self = true }, "other-member", check.Refused, "points to this member", "--advertise-client-urls", ""},
	{"mixed", func(f *Facts) { f.Other[0].Version = "3.7.3" }, "mixed-versions", check.Warning, "3.6.16 here, 3.7.3 at b", "upgrade", ""},
	{"odd version", func(f *Facts) { f.Other[0].Version = "4" }, "mixed-versions", check.Warning, "4 at b", "", ""},
	{"version not known", func(f *Facts) { f.Other[0].Version = "" }, "mixed-versions", check.NotChecked, "not compared", "", ""},
	{"client certificate expired", func(f *Facts) { f.Client.Own.NotAfter = now }, "client-certificate", check.Refused, "--client-cert: expired on 2026-03-04", "renew", ""},
	{"client certificate of tomorrow", func(f *Facts) { f.Client.Own.NotBefore = now.Add(time.Second) }, "client-certificate", check.Refused, "not valid before 2026-03-04T05:06:08Z", "clock", ""},
	{"client certificate short", func(f *Facts) { f.Client.Own.NotAfter = now.Add(expiryWarning - time.Second) }, "client-certificate", check.Warning, "29 days left", "renew", ""},
	{"client certificate very short", func(f *Facts) { f.Client.Own.NotAfter = now.Add(30 * time.Hour) }, "client-certificate", check.Warning, "30h0m0s left", "renew", ""},
	{"arbiter's certificate expired", func(f *Facts) {
		f.Arbiter.Certificates.Served = []Certificate{{NotAfter: now}}
	}, "arbiter-certificate", check.Refused, "expired on", "service install arbiter", ""},
	{"no TLS", func(f *Facts) { f.Client = Certificates{} }, "client-certificate", check.OK, "no TLS on the client port", "", ""},
	{"client certificate enough", func(f *Facts) { f.Client.Own.NotAfter = now.Add(expiryWarning) }, "client-certificate", check.OK, "30 days", "", ""},
	{"client certificate unreadable", func(f *Facts) { f.Client.Own = &Certificate{What: "--client-cert", Err: errBoom} }, "client-certificate", check.Refused, "boom", "PEM", ""},
	{"served certificate expired", func(f *Facts) { f.Client.Served[1].NotAfter = now.Add(-time.Hour) }, "client-certificate", check.Refused, "https://10.0.0.2:2379: expired", "renew", ""},
	{"served by a stranger", func(f *Facts) { f.Client.Served[0].Invalid = errBoom }, "client-certificate", check.Refused, "https://10.0.0.1:2379: boom", "--client-ca", ""},
	{"served, not seen", func(f *Facts) { f.Client.Served[1] = Certificate{What: "https://10.0.0.2:2379", Err: errBoom} }, "client-certificate", check.Warning, "not checked", "responds with TLS", ""},
	{"served, port closed", func(f *Facts) { f.Client.Served[1].Err = &net.OpError{Op: "dial", Err: errBoom} }, "client-certificate", check.Warning, "not checked", SilentPortRemedy, ""},
	{"served, no response in time", func(f *Facts) { f.Client.Served[1].Err = context.DeadlineExceeded }, "client-certificate", check.Warning, "not checked", SilentPortRemedy, ""},
	{"one port closed, one fails the handshake", func(f *Facts) {
		f.Client.Served[0].Err = &net.OpError{Op: "remote error", Err: errBoom}
		f.Client.Served[1].Err = &net.OpError{Op: "dial", Err: errBoom}
	}, "client-certificate", check.Warning, "remote error", "responds with TLS", ""},
	{"one not seen, one short", func(f *Facts) {
		f.Client.Served[0].Err = errBoom
		f.Client.Served[1].NotAfter = now.Add(240 * time.Hour)
	}, "client-certificate", check.Warning, "10 days left", "renew", ""},
	{"no certificate at all", func(f *Facts) { f.Client = Certificates{TLS: true} }, "client-certificate", check.NotChecked, "no certificate was seen", "", ""},
	{"peer certificate expired", func(f *Facts) { f.Peer.Own.NotAfter = now }, "peer-certificate", check.Refused, "--peer-cert: expired", "renew", ""},
	{"peer served by a stranger", func(f *Facts) { f.Peer.Served[0].Invalid = errBoom }, "peer-certificate", check.Refused, "boom", "--peer-ca", ""},
	{"not probed", func(f *Facts) { f.Arbiter.Probed = false }, "arbiter-probe", check.Refused, "store-not-tried", "wait", ""},
	{"probe without an end", func(f *Facts) { f.Arbiter.ProbeErr = errBoom }, "arbiter-probe", check.Refused, "boom", "twok arbiter probe", ""},
	{"bad store", func(f *Facts) {
		f.Arbiter.Report.Problem = &probe.Problem{Fault: probe.TwoWinners, What: "two won", Remedy: "use another one"}
	}, "arbiter-probe", check.Refused, "store-untrusted: two won (two-winners)", "use another one", ""},
	{"circular", func(f *Facts) { f.Arbiter.IsCircular, f.Arbiter.Circular = true, errBoom }, "arbiter-circular", check.Refused, "boom", "third site", ""},
	{"circularity unknown", func(f *Facts) { f.Arbiter.Circular = errBoom }, "arbiter-circular", check.Refused, "not checked: boom", "", ""},
	{"circularity not asked", func(f *Facts) { f.Arbiter.CircularChecked = false }, "arbiter-circular", check.Refused, "not checked", "", ""},
	{"store beside a member", func(f *Facts) { f.Arbiter.SharedHost = "the other member" }, "arbiter-circular", check.Warning, "host of the other member", "third site", ""},
	{"no record yet", func(f *Facts) {
		f.Arbiter.Status, f.Arbiter.Armed, f.Arbiter.Reason, f.Etcd.HasToken = failover.Absent, false, failover.RecordMissing, false
	}, "record", check.OK, "none yet", "", "token"},
	{"record gone", func(f *Facts) {
		f.Arbiter.Status, f.Arbiter.Armed, f.Arbiter.Reason = failover.Absent, false, failover.RecordAbsent
	}, "record", check.Refused, "record-absent", "restore", "token"},
	{"record garbage", func(f *Facts) {
		f.Arbiter.Status, f.Arbiter.ReadErr, f.Arbiter.Armed, f.Arbiter.Reason = failover.Garbage, errBoom, false, failover.RecordGarbage
	}, "record", check.Refused, "record-garbage: boom", "--rebind", "token"},
	{"record of another cluster", func(f *Facts) { f.Arbiter.Cluster = 0xd }, "record", check.Refused, "record-foreign", "its own", ""},
	{"no record yet, so no token", func(f *Facts) {
		f.Arbiter.Status, f.Arbiter.Armed, f.Arbiter.Reason, f.Etcd.HasToken = failover.Absent, false, failover.RecordMissing, false
	}, "token", check.OK, "agents create the record and the token", "", ""},
	{"no record yet, agents run", func(f *Facts) {
		f.Running, f.Arbiter.Status, f.Arbiter.Armed, f.Arbiter.Reason, f.Etcd.HasToken = true, failover.Absent, false, failover.RecordMissing, false
	}, "token", check.Refused, "record-missing", "", ""},
	{"alone, the token", func(f *Facts) { f.Etcd.Voters, f.Arbiter.Alone, f.Arbiter.Armed = []string{"a"}, true, false }, "token", check.Warning, "leads alone", "other member", "voters"},
	{"not known", func(f *Facts) { f.Arbiter.Evaluated = false }, "token", check.Refused, "not known yet", "", ""},
	{"elsewhere", func(f *Facts) { f.Arbiter.Armed, f.Arbiter.Reason = false, failover.RecordElsewhere }, "token", check.Refused, "not armed: record-elsewhere", "same arbiter URL", ""},
	{"no token yet", func(f *Facts) { f.Arbiter.Armed, f.Arbiter.Reason = false, failover.TokenMissing }, "token", check.Warning, "token-missing", "leader's agent", ""},
	{"no token, agents run", func(f *Facts) { f.Running, f.Arbiter.Armed, f.Arbiter.Reason = true, false, failover.TokenMissing }, "token", check.Refused, "token-missing", "", ""},
	{"leaderless, no reason", func(f *Facts) { f.Arbiter.Armed = false }, "token", check.Refused, "no leader", "", ""},
	{"claim-after too short", func(f *Facts) { f.Process.Flags.Election = 21 * time.Second }, "timing", check.Refused, "election timeout is 21s", "claim-after", ""},
	{"wrong election timeout", func(f *Facts) { f.Process.Flags.Election = 2 * time.Second }, "timing", check.Warning, "assumes an election timeout of 1s, but etcd has 2s", "--election-timeout", ""},
	{"slow arbiter", func(f *Facts) { f.Arbiter.Report.Swap.P50 = 6 * time.Second }, "timing", check.Warning, "call to the arbiter 6s", "to 27s on both members, or use a nearer store", ""},
	{"arbiter with a rate limit", func(f *Facts) { f.Arbiter.Report.Throttled = 3 }, "timing", check.Warning, "throttled 3 of", "higher limit", ""},
	{"distant member", func(f *Facts) { far(f); f.Settings.ClaimAfter = time.Second }, "timing", check.Warning, "round trip to the other member 200ms", "--claim-after to 4s", ""},
	{"no clock to compare with", func(f *Facts) { f.Arbiter.Written = time.Time{} }, "clock", check.OK, "nothing to compare", "", ""},
	{"clock behind", func(f *Facts) { f.Arbiter.Written = now.Add(clockSlack + time.Second) }, "clock", check.Warning, "05:06:13", "NTP", ""},
	{"clock a little behind", func(f *Facts) { f.Arbiter.Written = now.Add(clockSlack) }, "clock", check.OK, "", "", ""},
	{"no health endpoint", func(f *Facts) { f.Settings.HealthListen = "" }, "health-listen", check.Warning, "only the log", "--health-listen", ""},
	{"health taken", func(f *Facts) { f.Health.Err = errBoom }, "health-listen", check.Refused, "boom", "free HOST:PORT", ""},
	{"health taken by the agent", func(f *Facts) { f.Health = Health{Err: errBoom, Own: true} }, "health-listen", check.OK, "this member's agent", "", ""},
}

// Each thing that can be wrong is noticed by its check, in words and with a remedy, and by no other
// one; and each check is made to refuse or, where it never does, to warn.
func TestWrong(t *testing.T) {
	worst := map[string]check.State{}
	for _, w := range wrong {
		f := fit()
		w.spoil(f)
		for _, r := range Run(f) {
			if r.Name != w.check {
				if r.State != check.OK && !strings.Contains(" "+w.also+" ", " "+r.Name+" ") {
					t.Errorf("%s: noticed by %+v too", w.name, r)
				}
				continue
			}
			if r.State != w.state || !strings.Contains(r.Detail, w.says) || !strings.Contains(r.Remedy, w.does) || (r.State != check.OK) != (r.Remedy != "") {
				t.Errorf("%s: %+v, want %s, %q, %q", w.name, r, w.state, w.says, w.does)
			}
			if s, ok := worst[r.Name]; !ok || r.State < s {
				worst[r.Name] = r.State
			}
		}
	}
	warns := []string{"start-limit", "initial-cluster", "dependents", "snapshots", "takeover", "addresses", "mixed-versions", "clock"}
	for _, c := range Checks() {
		s, ok := worst[c.Name]
		if !ok || (s != check.Refused) != slices.Contains(warns, c.Name) {
			t.Errorf("%s: its worst is %s, seen %t", c.Name, s, ok)
		}
	}
}

// Every check has its texts, and a name that is no reason of the core: both are anchors of one
// document.
func TestTexts(t *testing.T) {
	seen := map[string]bool{}
	for _, r := range failover.Reasons() {
		seen["reason "+r.String()] = true
	}
	for _, c := range Checks() {
		if c.Name == "" || c.Meaning == "" || c.Remedy == "" || seen[c.Name] {
			t.Errorf("%+v", c)
		}
		seen[c.Name] = true
	}
}

// Only refusals of checks that bar are Barring.
func TestBarring(t *testing.T) {
	f := fit()
	f.Trial.Exchange = errBoom          // bars
	f.Space.Free = f.Space.Need         // a warning of one that would
	f.Etcd.Voters = []string{"a"}       // a refusal that the core knows
	f.Client.Own.NotAfter = now.Add(-1) // bars
	var got []string
	for _, r := range Barring(Run(f), nil, false) {
		got = append(got, r.Name)
	}
	if want := []string{"exchange", "client-certificate"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// noEtcdYet is a machine on which etcd was never started.
func noEtcdYet(f *Facts) {
	f.Locks = Locks{Seen: true, DB: fs.ErrNotExist, WAL: walsurgery.ErrNoWAL}
	f.Space = Space{Err: walsurgery.ErrNoWAL}
	f.Process = Process{Process: etcdprocess.Process{Mode: etcdprocess.ModeSignal}, VersionErr: errBoom, FlagsErr: errBoom}
	f.Etcd, f.Other = Etcd{Err: errBoom}, nil
	f.Arbiter.Circular, f.Arbiter.CircularChecked, f.Arbiter.Status, f.Arbiter.Evaluated = errBoom, false, failover.Absent, false
}

// One cause is one refusal: without etcd there is nothing that the other checks could look at.
func TestOneCauseOneRefusal(t *testing.T) {
	f := fit()
	noEtcdYet(f)
	if got := check.Names(Run(f), check.Refused); !slices.Equal(got, []string{"etcd-process"}) {
		t.Errorf("refused: %q", got)
	}
	if got := Barring(Run(f), nil, false); len(got) != 0 {
		t.Errorf("what could not be checked bars the rejoin to an empty disk: %+v", got)
	}
	answers := *f
	if answers.Etcd = fit().Etcd; len(Barring(Run(&answers), nil, false)) == 0 {
		t.Error("an agent that finds neither the process nor the WAL of an etcd that answers is armed")
	}
	f.Space.Err = walsurgery.ErrNoSpace // seen all the same
	if got := check.Names(Run(f), check.Refused); !slices.Equal(got, []string{"free-space", "etcd-process"}) {
		t.Errorf("refused: %q", got)
	}
	for cause, spoil := range map[string]func(f *Facts){
		"arbiter-probe": noStore,
		"voters": func(f *Facts) {
			f.Etcd.Voters, f.Other, f.Arbiter.Alone, f.Arbiter.Armed = []string{"a"}, nil, true, false
		},
		"etcd-flags": func(f *Facts) {
			f.Process.Flags.PreVote, f.Arbiter.Armed, f.Arbiter.Reason = false, false, failover.EtcdUnsafe
		},
		"arbiter-circular": func(f *Facts) {
			f.Arbiter.IsCircular, f.Arbiter.Circular, f.Arbiter.Armed, f.Arbiter.Reason = true, errBoom, false, failover.StoreUntrusted
		},
	} {
		f := fit()
		spoil(f)
		if got := check.Names(Run(f), check.Refused); !slices.Equal(got, []string{cause}) {
			t.Errorf("refused: %q, want %s alone", got, cause)
		}
	}
}

// noStore is a store that does not answer.
func noStore(f *Facts) {
	a := &f.Arbiter
	a.ProbeErr, a.ReadErr, a.Status, a.Armed, a.Reason = errBoom, errBoom, failover.Unavailable, false, failover.StoreNotTried
}

// What people and programs get.
func TestShown(t *testing.T) {
	cases := map[string]func(*Facts){
		"fit": func(*Facts) {},
		"warned": func(f *Facts) {
			f.Client.Own.NotAfter = now.Add(12 * 24 * time.Hour)
			f.Other[0].Version = "3.7.3"
		},
		"refused": func(f *Facts) {
			f.Process.Flags.WALDir = "/fast/wal"
			f.Trial.Exchange = fmt.Errorf("exchange a and b: %w", walsurgery.ErrCannotExchange)
			f.Other[0].Peer = errors.New("no route to host\n  or so")
			f.Etcd.Learners = []string{"<l>"}
		},
		"no etcd yet": noEtcdYet,
		"no store":    noStore,
	}
	var b bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		f := fit()
		cases[name](f)
		rs := Run(f)
		fmt.Fprintf(&b, "--- %s\n", name)
		if err := Show(&b, rs); err != nil {
			t.Fatal(err)
		}
		b.WriteString("\n")
		e := json.NewEncoder(&b)
		e.SetEscapeHTML(false)
		for _, r := range rs {
			if r.State != check.OK {
				if err := e.Encode(r); err != nil {
					t.Fatal(err)
				}
			}
		}
		b.WriteString("\n")
	}
	const file = "testdata/shown.golden"
	if *update {
		if err := os.WriteFile(file, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(b.Bytes(), want) {
		t.Errorf("%s differs (go test ./internal/pair/preflight -update):\n%s", file, b.String())
	}
	var back []check.Result
	j, err := json.Marshal(Run(fit()))
	if err == nil {
		err = json.Unmarshal(j, &back)
	}
	if err != nil || !slices.Equal(back, Run(fit())) {
		t.Errorf("not what was written: %v", err)
	}
	if err := json.Unmarshal([]byte(`{"state":"fine"}`), &check.Result{}); err == nil {
		t.Error("a state that is none is taken")
	}
}

// far has 200 ms to both other sites, and TLS at the arbiter. Some of the probe's packets were
// lost.
func far(f *Facts) {
	f.Other[0].RoundTrip = 200 * time.Millisecond
	calls := probe.Latency{P50: 800 * time.Millisecond, P99: 3 * time.Second}
	f.Arbiter.Report.Read = calls
	f.Arbiter.Report.Swap = calls
	f.Arbiter.Report.Warnings = []string{"the p99 is high"}
}

func TestShippedClaimAfterFitsDistantSites(t *testing.T) {
	f := fit()
	far(f)
	f.Settings.ClaimAfter = 5 * time.Second
	const want = "round trip to the other member 200ms, call to the arbiter 800ms"
	if r := checkTiming(f); r.State != check.OK || !strings.HasSuffix(r.Detail, want) {
		t.Errorf("%+v", r)
	}
}
