package agentreport

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/failover"
)

// Prefix is followed by the member's ID, in 16 hexadecimal digits.
const Prefix = "/twok/agent/"

const format = 1

// Report is what an agent says of itself. The fields mean the same as in its /health.
type Report struct {
	Armed      bool    `json:"armed"`
	Reason     string  `json:"reason"`
	Remedy     string  `json:"remedy"`
	Role       string  `json:"role"`
	Mode       string  `json:"mode"`
	Arbiter    string  `json:"arbiter"`
	Generation uint64  `json:"generation"`
	Weight     int     `json:"weight"`
	Checks     []Check `json:"checks"` // only those that warn or refuse

	Version string `json:"version,omitempty"` // of twok
	// BinaryReplaced says that the agent's next start runs another binary, as after an upgrade.
	BinaryReplaced bool `json:"binary_replaced,omitempty"`

	// Notified says that the agent has delivered a notification of the present loss of protection,
	// so that the other agent need not. It is not in /health.
	Notified bool `json:"notified,omitempty"`

	// ClaimAfterMS is the setting, which a new installation at the other member takes.
	ClaimAfterMS int64 `json:"claim_after_ms,omitempty"`
	// ClaimWaitMS is how long the agent would wait now before it claims. The lower one goes first.
	ClaimWaitMS int64 `json:"claim_wait_ms,omitempty"`
	// Impaired says that this member would let the other one claim first (P20).
	Impaired bool `json:"impaired,omitempty"`

	Paused bool `json:"paused,omitempty"`
	Drain  bool `json:"drain,omitempty"`

	LastTakeover Takeover   `json:"last_takeover,omitzero"`
	Stuck        Stuck      `json:"stuck,omitzero"`
	LostWrites   LostWrites `json:"lost_writes,omitzero"`

	Notifications *Notifications `json:"notifications,omitempty"` // nil: the agent does not say

	Backup *Backup `json:"backup,omitempty"` // nil: the agent makes none

	Offer *Offer `json:"offer,omitempty"`
}

// BackupCheck is the warning that repeats Backup.Problem.
const BackupCheck = "backup"

// Backup says how an agent's backups are doing.
type Backup struct {
	SnapshotAt time.Time `json:"snapshot_at,omitzero"` // the newest one that it has seen in the store
	Key        string    `json:"key,omitempty"`        // the ID of the pair's key, if it has that key
	// CopiesLog says that the member is alone, and that its newest writes are in the store.
	CopiesLog bool   `json:"copies_log,omitempty"`
	CopyLagMS int64  `json:"copy_lag_ms,omitempty"` // only in /health
	Problem   string `json:"problem,omitempty"`
	Remedy    string `json:"remedy,omitempty"`

	// These are the settings, which a new installation at the other member takes.
	URL        string `json:"url"`
	AtArbiter  bool   `json:"at_arbiter,omitempty"` // URL is the record's
	IntervalMS int64  `json:"interval_ms"`
	Keep       int    `json:"keep"`
	Rate       uint64 `json:"rate"`
}

// Notifications says which URLs an agent has, and whether its messages arrive.
type Notifications struct {
	Webhook     bool   `json:"webhook"`
	Heartbeat   bool   `json:"heartbeat"`
	Undelivered int    `json:"undelivered,omitempty"` // as in notify.Delivery
	Error       string `json:"error,omitempty"`
}

// LostWrites says that a member has writes which the survivor lacks, and that nobody has
// acknowledged it (P36). The zero value means that this is not so.
type LostWrites struct {
	Member    string `json:"member_id"` // the one that it had then
	Directory string `json:"directory"` // with its data; empty until they are set aside
	Remedy    string `json:"remedy"`
}

// Is says whether writes may be lost.
func (l LostWrites) Is() bool { return l.Member != "" }

// Why is the reason as a value.
func (r Report) Why() failover.Reason { return failover.ReasonNamed(r.Reason) }

// Stuck describes a step that makes no progress. The zero value means that there is none.
type Stuck struct {
	Since     time.Time `json:"since"`      // the last progress, by the agent's clock
	Error     string    `json:"error"`      // the last one of the agent's own calls, or empty
	EtcdFatal string    `json:"etcd_fatal"` // etcd's last fatal line, if the agent can read its log
}

// Is says whether a step is stuck.
func (s Stuck) Is() bool { return !s.Since.IsZero() }

// Takeover says how an agent last took over, since its start.
type Takeover struct {
	Generation uint64 `json:"generation"` // of the claim
	Way        string `json:"way"`        // live or restart
	Reason     string `json:"reason"`     // "setting", or why a live takeover was not possible
	Detail     string `json:"detail"`     // the same in words
}

// Check is the result of one of the agent's checks.
type Check struct {
	Name   string `json:"name"`
	State  string `json:"state"`
	Detail string `json:"detail"`
	Remedy string `json:"remedy"`
}

// stored is the value of a key.
type stored struct {
	Format int `json:"format"`
	Report
}

// decode returns false for a value that is no agent's report in a known format. A key without a
// lease is none, because it would outlive its agent.
func decode(kv *mvccpb.KeyValue) (Report, bool) {
	var s stored
	err := json.Unmarshal(kv.Value, &s)
	return s.Report, err == nil && s.Format == format && s.Role != "" && kv.Lease != 0
}

// Read returns the reports by member ID. It leaves out keys that hold anything else.
func Read(ctx context.Context, kv clientv3.KV) (map[string]Report, error) {
	get, err := kv.Get(clientv3.WithRequireLeader(ctx), Prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", Prefix, err)
	}
	reports := map[string]Report{}
	for _, kv := range get.Kvs {
		if r, ok := decode(kv); ok {
			reports[strings.TrimPrefix(string(kv.Key), Prefix)] = r
		}
	}
	return reports, nil
}

// Getter is the part of clientv3.KV that only reads.
type Getter interface {
	Get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error)
}

// ReadLocal returns one member's report as the asked member has it, without a call to any other.
func ReadLocal(ctx context.Context, kv Getter, memberID string) (Report, bool, error) {
	get, err := kv.Get(ctx, Prefix+memberID, clientv3.WithSerializable())
	if err != nil {
		return Report{}, false, fmt.Errorf("read %s: %w", Prefix+memberID, err)
	}
	if len(get.Kvs) == 0 {
		return Report{}, false, nil
	}
	r, ok := decode(get.Kvs[0])
	return r, ok, nil
}

// outdated says whether a stored report has to be replaced by the present one. The details of
// checks hold figures that drift, such as the time that a certificate has left, so they count only
// if withDetails is set.
func outdated(old, now Report, withDetails bool) bool {
	same := func(a, b Check) bool {
		return a.Name == b.Name && a.State == b.State && (a == b || !withDetails)
	}
	return old.Armed != now.Armed || old.Reason != now.Reason || old.Role != now.Role ||
		old.Mode != now.Mode || old.Arbiter != now.Arbiter || old.Generation != now.Generation ||
		old.BinaryReplaced != now.BinaryReplaced || old.Notified != now.Notified ||
		old.Remedy != now.Remedy || old.Weight != now.Weight || old.LastTakeover != now.LastTakeover ||
		old.Paused != now.Paused || old.Drain != now.Drain || old.LostWrites != now.LostWrites ||
		old.Impaired != now.Impaired || old.ClaimWaitMS != now.ClaimWaitMS ||
		old.ClaimAfterMS != now.ClaimAfterMS ||
		!reflect.DeepEqual(old.Offer, now.Offer) || !reflect.DeepEqual(old.Backup, now.Backup) ||
		!reflect.DeepEqual(old.Notifications, now.Notifications) ||
		old.Stuck.Is() != now.Stuck.Is() || !slices.EqualFunc(old.Checks, now.Checks, same)
}
