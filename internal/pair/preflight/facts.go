package preflight

import (
	"cmp"
	"slices"
	"time"

	"twok/internal/certfile"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/failover"
	"twok/internal/pair/probe"
)

// Facts are what the checks evaluate. An error says that the fact beside it could not be seen.
type Facts struct {
	Now     time.Time
	Running bool // a running agent checks itself; false: a single check, which needs no agent

	Settings AgentSettings
	Dir      Dir
	Locks    Locks
	Trial    Trial
	Space    Space
	Process  Process
	Etcd     Etcd
	Keys     int64   // of the local etcd; zero also if that is not known
	Other    []Other // the other voters
	Client   Certificates
	Peer     Certificates
	Arbiter  Arbiter
	Health   Health

	Voters RaftVoters
	Rejoin RejoinCalls

	OldEntries OldEntries
}

// OldEntries says whether a start of etcd would replay a request that only 3.5 writes.
type OldEntries struct {
	Last     uint64 // the index of the last such request; zero: there is none
	Snapshot uint64 // the index of the newest snapshot
	Err      error
	// ReadFor names the member and the versions for which the WAL was read, because that takes long.
	ReadFor string
}

// HasGaps says whether a fact that is rarely collected was not seen, or shows a fault. It is then
// collected again soon, so that no result outlasts its cause.
func (f *Facts) HasGaps() bool {
	faulty := func(c Certificate) bool { return c.Err != nil || c.Invalid != nil }
	if slices.ContainsFunc(slices.Concat(f.Client.Served, f.Peer.Served), faulty) {
		return true
	}
	return cmp.Or(f.Locks.DB, f.Locks.Trial, f.Trial.Exchange) != nil || f.Etcd.Err != nil
}

// RejoinCalls is the outcome of trying the calls that a rejoin needs.
type RejoinCalls struct {
	Tried bool
	Err   error
}

// AgentSettings are the agent's, after its defaults.
type AgentSettings struct {
	DataDir, ClientURL, PeerURL string
	ClaimAfter                  time.Duration
	Election                    time.Duration // the timeout that the agent assumes
	Live                        bool          // --takeover live
	Weight                      int
	HealthListen                string // empty: none

	// SharedVariables may be meant for the arbiter, and a supervised etcd gets them.
	SharedVariables []string

	Inherited etcdsettings.Inherited // what was taken from etcd, and what could not be
	Warnings  []etcdsettings.Problem // about what was given
}

// Dir is the data directory.
type Dir struct {
	Err       error // of stat; fs.ErrNotExist: it is not there
	IsDir     bool
	Owner     int // user ID
	User      int // this process's
	Write     error
	Sandboxed bool  // Write has failed only because this process has a read-only mount
	StateFile error // the agent's state file is there and cannot be read
}

// Locks describes the files that etcd locks. They are inspected, and not locked.
type Locks struct {
	Seen    bool
	DB      error // member/snap/db is unreadable or no regular file; fs.ErrNotExist: etcd never ran
	Trial   error // flock and the locks of the WAL, tried on a scratch file beside them
	WAL     error // of the test of the WAL's lock
	WALHeld bool  // somebody has the WAL's lock
}

// Trial is what was tried in scratch directories.
type Trial struct {
	FileSystem string // empty: nothing was tried
	Exchange   error  // RENAME_EXCHANGE beside wal and beside member
	Overlay    bool   // directories may come from a lower layer, which no trial beside them shows
	Mount      string // member or member/wal, if it is a mount point or on another mount
	Link       string // member or member/wal, if it is a symbolic link
}

// Space is the space on the data volume.
type Space struct {
	Free, Need uint64
	Err        error // walsurgery.CheckSpace's own: it refuses
}

// RaftVoters says whether etcd's Raft has the voters of its member list.
type RaftVoters struct {
	Unstartable bool // as in raftconf.Finding
	Check       failover.RaftCheck
	Detail      string // what differs
	Err         error  // why that is not known
}

// Process is etcd's process, its flags and its program.
type Process struct {
	etcdprocess.Process
	Signal     error // of signal 0 to a running one
	Flags      etcdprocess.Flags
	FlagsErr   error
	Version    string
	VersionErr error
	LastLine   uint32    // the release line that the agent saw last, as etcdapi.Minor; or zero
	K3s        bool      // the process is k3s, with etcd inside
	Restarter  Restarter // of a running etcd in signal mode
	Next       etcdprocess.Next
	// OwnUnit is twok-etcd.service, if that runs this supervising agent.
	OwnUnit etcdprocess.Service
	// HasSettings says that an etcd of a unit was started with the agent's settings.
	HasSettings bool

	// Command are the flags of the command that the agent would start; nil in signal mode.
	// CommandErr says why that command cannot be read or started.
	Command    *etcdprocess.Flags
	CommandErr error
}

// Etcd is the local etcd as it answers.
type Etcd struct {
	Err      error // of the linearizable member list through the local client port
	Cluster  uint64
	Member   uint64
	Data     uint64 // the member whose WAL the data directory holds; 0: not known
	Dir      string // the data directory that this etcd really uses, if it is known to differ
	Leader   uint64
	Voters   []string // names or IDs
	Learners []string
	PeerURLs []string // of this member, as the member list has them
	Listed   bool     // this member is one of the voters
	Alarm    bool     // NOSPACE
	Errors   []string // every other alarm or error that etcd reports
	Peer     error
	Token    error  // the token's key could not be read
	HasToken bool   // it holds something
	Stored   error  // the database has another member list, or it cannot be read
	Version  string // of the etcd that answers
	Messages error  // the peer port takes no Raft message from the agent
}

// Other is another voter.
type Other struct {
	ID           uint64
	Name         string
	Peer, Client error  // of the probes of its peer port and its client port
	Version      string // empty: not known
	Self         bool   // its client URL leads to this member

	RoundTrip time.Duration // the shortest of a few to its peer port; zero: not known
}

// Certificates are those of one kind of port: the agent's own, and what the ports serve.
type Certificates struct {
	TLS    bool // of the local port
	Own    *Certificate
	Served []Certificate

	Unverified bool // etcd makes its own certificates, which nobody can verify
}

// Certificate describes a certificate, or says why it was not seen.
type Certificate struct {
	What      string // a file, or the URL of a port
	Local     bool   // this member's
	Err       error  // it could not be seen
	Invalid   error  // it was seen, and the agent would refuse it for other reasons than its time
	NotBefore time.Time
	NotAfter  time.Time
	// CA is the time for which the CAs vouch for a served certificate.
	CA certfile.Lifetime
}

// Arbiter is the store and the record.
type Arbiter struct {
	Probed          bool // the probe came to an end
	ProbeErr        error
	Report          probe.Report
	Circular        error // from asking whether the store depends on the pair; nil: it does not
	IsCircular      bool
	CircularChecked bool   // Circular and IsCircular are known
	SharedHost      string // whose host the store is on; empty: nobody's

	Certificates Certificates // of an https arbiter: its own, and then those of its CAs

	Status     failover.RecordStatus
	ReadErr    error
	Record     string // its ID
	Cluster    uint64 // as the record says
	Generation uint64
	Written    time.Time
	Reason     failover.Reason // why not armed
	Armed      bool
	Alone      bool // leads alone as the survivor
	Evaluated  bool // Reason and Armed are known
}

// Health is the health endpoint's address.
type Health struct {
	Err error
	Own bool // taken by this member's agent
}
