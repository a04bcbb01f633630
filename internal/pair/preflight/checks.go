package preflight

import (
	"twok/internal/daemon/check"
	"twok/internal/pair/failover"
)

// checks are in the order in which a person would troubleshoot. The package comment says how to add
// one.
var checks = []Check{
	{Name: "settings", evaluate: checkSettings, Is: ofProcess, cause: 3,
		HoldsUp: []failover.Reason{failover.EtcdUnseen},
		Meaning: "the settings that were omitted could be taken from etcd, and each `TWOK_` " +
			"environment variable is a known setting",
		Remedy: "provide the setting that the check reports"},
	{Name: "data-dir", Bars: true, evaluate: checkDataDir, cause: 1,
		Meaning: "the data directory exists, is writable, and belongs to the agent's user (or the " +
			"agent runs as root); its state file is readable; its data belongs to the member at " +
			"`--client-url`",
		Remedy: "set --data-dir to etcd's data directory, and run the agent as the directory's " +
			"owner or as root"},
	{Name: "wal-dir", Bars: true, evaluate: checkWALDir, Is: ofFiles | outlastsRejoin, needs: aWAL,
		Meaning: "the WAL is `member/wal` inside the data directory: no `--wal-dir`, no separate " +
			"mount, no symbolic link",
		Remedy: "twok cannot replace a WAL on a separate mount: move it into the data directory (stop " +
			"etcd, copy the directory to member/wal, start etcd without --wal-dir)"},
	{Name: "locks", Bars: true, evaluate: checkLocks, Is: ofFiles | OfPair, needs: aWAL,
		Meaning: "`member/snap/db` and the WAL can be opened, the file system supports flock and the " +
			"WAL's locks, and the locks of a running etcd are visible to the agent",
		Remedy: "put the data directory on a local file system that both etcd and the agent can access"},
	{Name: "exchange", Bars: true, evaluate: checkExchange, Is: ofFiles, needs: aTrial,
		Meaning: "two directories next to `wal`, and next to `member`, can be exchanged atomically " +
			"(RENAME_EXCHANGE), which a rejoin requires",
		Remedy: "put the data directory on ext4, xfs, " +
			"tmpfs or another file system with RENAME_EXCHANGE, and mount nothing below it"},
	{Name: "free-space", Bars: true, evaluate: checkFreeSpace, Is: ofFiles | CoreMeasures,
		needs: aSize,
		Meaning: "the data volume has enough free space for a claim or a rejoin: the size of the WAL " +
			"plus 128 MB (`disk-full`)",
		Remedy: "free up space on the data volume: twok needs the size of the WAL plus 128 MB"},
	{Name: "etcd-process", Bars: true, evaluate: checkProcess, Is: ofFiles | OfPair,
		needs: theDataDir, cause: 2,
		Meaning: "exactly one etcd process has this data directory's database open and locked, and it " +
			"is not paused",
		Remedy: "start etcd; " +
			"run the agent in etcd's PID namespace or the host's, as etcd's user or with CAP_SYS_PTRACE"},
	{Name: "etcd-signal", Bars: true, evaluate: checkSignal, Is: ofProcess, needs: aProcess,
		Meaning: "the agent is allowed to send signals to etcd, which it has to stop for a claim",
		Remedy:  "run the agent as etcd's user, or with CAP_KILL"},
	{Name: "etcd-restart", Bars: true, evaluate: checkRestart, needs: aProcess,
		Is: ofProcess | OfRestarter | SetByDropIn,
		Meaning: "etcd is restarted whenever it exits, because the agent stops it briefly to take " +
			"over. A kubelet does this; a systemd unit needs `Restart=always`, and a container " +
			"`restart: always`",
		Remedy: "configure etcd to restart whenever it exits, regardless of its exit code"},
	{Name: "start-limit", evaluate: checkStartLimit, Is: ofProcess | SetByDropIn, needs: aProcess,
		Meaning: "systemd does not limit etcd's startup time: a member that rejoins is ready only when " +
			"it has its copy of the database",
		Remedy: "set TimeoutStartSec=infinity in etcd's unit"},
	{Name: "etcd-environment", evaluate: checkEnvironment, needs: aProcess,
		Is: ofProcess | RefusedUntilDropIn,
		Meaning: "etcd gets none of the agent's variables. With the arbiter's `HTTPS_PROXY` it would " +
			"send Raft traffic through that proxy after its next start",
		Remedy: "run twok service install agent again"},
	{Name: "dependents", evaluate: checkDependents, Is: ofProcess, needs: aProcess,
		Meaning: "no unit requires etcd's unit. systemd would stop such a client at each takeover, and " +
			"writes would be blocked until it has stopped",
		Remedy: "use Wants= instead of Requires= in the client's unit"},
	{Name: "initial-cluster", evaluate: checkInitialCluster, needs: aProcess,
		Is: ofProcess | SetByExistingState,
		Meaning: "on an empty disk etcd would not bootstrap a new cluster, as it does if " +
			"`--initial-cluster` lists only this member",
		Remedy: "set etcd's --initial-cluster-state to existing or, if the two members were " +
			"bootstrapped together, list both in --initial-cluster; an etcd that has data ignores both " +
			"flags, so you need not restart it. A kubelet does restart it when etcd.yaml changes, so in " +
			"that case edit one node at a time"},
	{Name: "next-start", Bars: true, evaluate: checkNextStart, needs: aProcess,
		Is: ofProcess | WarnsOfNewStart | SetByRestart,
		Meaning: "etcd's next start will succeed: its binary accepts its flags (tested with " +
			"`--version`), and its binary, unit and configuration are unchanged since it started. After a " +
			"change, the other member takes over first",
		Remedy: "fix etcd's flags where they are set, for example in its unit, or install a version of " +
			"etcd that accepts them"},
	{Name: "etcd-version", Bars: true, evaluate: checkVersion, Is: ofProcess, needs: etcdsVersion,
		Meaning: "etcd is 3.5.20 or later, 3.6 or 3.7, and so is the binary that its next start " +
			"runs; in supervise mode, that is the command after `--`",
		Remedy: useSupportedEtcd + "; for a later etcd, upgrade twok"},
	{Name: "etcd-upgrade", Bars: true, evaluate: checkUpgrade, Is: ofFiles, needs: aVersion,
		Meaning: "etcd 3.7 could start on this log. Before 3.7.4 it panics on internal requests " +
			"written by 3.5, until 3.6 has taken a snapshot after them",
		Remedy: "upgrade to 3.7.4 or later, or keep etcd 3.6 on both members until it has taken a " +
			"snapshot, which it does after 10,000 writes (--snapshot-count)"},
	{Name: "etcd-flags", Bars: true, evaluate: checkFlags, needs: etcdsFlags, cause: 5,
		Is: ofProcess | stopsRejoin,
		Meaning: "etcd's flags can be read, and it runs without `--force-new-cluster`, " +
			"`--unsafe-no-fsync` and `--pre-vote=false` (`etcd-unsafe`), on the agent's data directory; " +
			"in supervise mode the command after `--` can be started, and meets the same conditions",
		Remedy: failover.EtcdUnsafe.Remedy()},
	{Name: "etcd-answers", evaluate: checkEtcdAnswers, Is: OfPair, needs: anAnswer, cause: 4,
		Meaning: "the local etcd responds on its client and peer ports, has a leader, has no alarm, " +
			"and lets the agent read the key `/twok/pair`",
		Remedy: "check etcd's log, --client-url and --peer-url; if this member's name leads to a " +
			"loopback address here, such as 127.0.1.1, let etcd listen there too"},
	{Name: "voters", evaluate: checkVoters, Is: OfPair | unarms, needs: anAnswer, cause: 6,
		Meaning: "a linearizable member list shows two voters, including this member, and no learner",
		Remedy: "the agent requires two voters: grow one member with `twok pair init`, or remove the " +
			"third; for three or five members, run `twok leader`"},
	{Name: "stored-members", Bars: true, evaluate: checkStoredMembers, Is: ofFiles | OfPair,
		needs: bothLists,
		Meaning: "the member list in the database, which is all that a claim can read, matches the one " +
			"that etcd reports",
		Remedy: "upgrade etcd to its newest patch release; if the lists still differ, remove this " +
			"member with etcdctl and add it again"},
	{Name: "snapshots", evaluate: checkSnapshots, Is: ofFiles | Urgent, needs: raftVoters,
		Meaning: "the voters in etcd's Raft configuration match its member list, now and at its next " +
			"start. With [outdated voters](limits.md#upgrades-to-etcd-36) this member may lead alone",
		Remedy: "run the agent in enforce mode, end any pause, and fix each check that bars this " +
			"member: the agent then repairs the snapshot file, and restarts etcd if necessary"},
	{Name: "takeover", evaluate: checkTakeover, Is: OfPair, needs: anAnswer, heading: "Takeover",
		Meaning: "`--takeover live` would work: it is tested on this version of etcd, and the peer " +
			"port accepts the agent's messages. `--check` recommends it where a restart is slow",
		Remedy: "configure the agent with etcd's own peer port and peer certificate, or set " +
			"--takeover restart"},
	{Name: "addresses", evaluate: checkAddresses, Is: ofProcess | SetByMemberUpdate, needs: anAnswer,
		Meaning: "the member list and etcd's flags have the same peer URLs for this member",
		Remedy:  "correct the one that is wrong: the flag, or the list with etcdctl member update"},
	{Name: "other-member", evaluate: checkOtherMember, Is: OfPair, needs: anotherVoter,
		HoldsUp: []failover.Reason{failover.TokenMissing, failover.TokenPending, failover.RecordMissing},
		Meaning: "the other voter responds on the peer and client URLs that it advertises",
		Remedy: "check the link, the other member, and that it advertises URLs that this " +
			"site can reach"},
	{Name: "rejoin", evaluate: checkRejoin, Is: OfPair, needs: rejoinCalls,
		Meaning: "both peer ports return a hash to the agent, and the other member's client port lets " +
			"it change the membership. Otherwise this member could not rejoin, and does not hand over",
		Remedy: "see the log of the etcd that rejects the request; the agent needs a peer certificate " +
			"that both members accept, and the root role if etcd's authentication is enabled"},
	{Name: "mixed-versions", evaluate: checkMixedVersions, Is: OfPair, needs: bothMembers,
		Meaning: "both members run the same minor version: an older member cannot rejoin a " +
			"newer survivor",
		Remedy: "upgrade the older member soon"},
	{Name: "client-certificate", Bars: true,
		evaluate: func(f *Facts) check.Result { return checkCertificates(f, f.Client, "client") },
		Meaning: "the agent's client certificate and the serving certificates of both client ports are " +
			"valid now and for the next 30 days, and can be verified with `--client-ca`",
		Remedy: "renew the certificate; a new key pair is read without a restart"},
	{Name: "peer-certificate", Bars: true,
		evaluate: func(f *Facts) check.Result { return checkCertificates(f, f.Peer, "peer") },
		Meaning:  "the same for the peer ports",
		Remedy:   "renew the certificate; a new key pair is read without a restart"},
	{Name: "arbiter-probe", evaluate: checkArbiterProbe, Is: UsesArbiter | RepeatsReason, cause: 7,
		Meaning: "the store's compare-and-swap is atomic, " +
			"as far as a probe can tell (`store-untrusted`, `store-not-tried`). " +
			"A store that [may be unsafe](arbiters/README.md#unsafe-stores) fails. A SAS that expires " +
			"within 30 days is a warning; with `--check`, so are old versions and a session token",
		Remedy: "run twok arbiter probe to see what the store does"},
	{Name: "arbiter-circular", evaluate: checkArbiterCircular, Is: RepeatsReason | WarningUnprotects,
		needs: bothStores, cause: 8,
		Meaning: "the store does not depend on the pair itself; " +
			"with a store on the host of one member the agents are armed, but the pair is not protected",
		Remedy: "put the record in a store at a third site that does not depend on this pair"},
	{Name: "arbiter-certificate", evaluate: checkArbiterCertificate, needs: theArbitersChain,
		Meaning: "the certificate of an `https` arbiter and its CA are valid for the next 30 days",
		Remedy:  renewArbiter},
	{Name: "record", evaluate: checkRecord, needs: aRecord,
		Is:      OfPair | OfRecord | UsesArbiter | RepeatsReason,
		Meaning: "the record can be read and belongs to this cluster, or the pair has none yet",
		Remedy:  "run twok arbiter show to see what the key holds"},
	{Name: "token", evaluate: checkToken, needs: aReason,
		Is:      ofProcess | OfPair | OfArming | RepeatsReason,
		Meaning: "the member is armed; otherwise the check reports the reason",
		Remedy:  "see the reason's own remedy"},
	{Name: "timing", Bars: true, evaluate: checkTiming, Is: ofProcess, heading: "Timing",
		Meaning: "the agent knows etcd's actual election timeout, or claim-after is at least that " +
			"long. The check warns if claim-after is too short for the measured round trips to the other " +
			"member or to the arbiter",
		Remedy: "raise --claim-after"},
	{Name: "clock", evaluate: checkClock,
		Meaning: "the record's timestamp is not ahead of the local clock: failover does not depend on " +
			"synchronized clocks, but certificate validation does",
		Remedy: "synchronize the clocks of both machines, for example with NTP"},
	{Name: "health-listen", evaluate: checkHealthListen,
		Meaning: "the address of the health endpoint is free, or in use by this member's agent",
		Remedy:  "set --health-listen to a free HOST:PORT, and alert on unprotected"},
}
