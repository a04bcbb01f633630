package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/textfile"
)

// Name is the name of the state file, beside the member directory. Losing it changes no
// role (F9).
const Name = "twok-memory.json"

// File holds what outlives the agent's process: its own last claim (P16), the highest
// generation read of each record (P17), and addresses, which a crash-looping etcd cannot be asked
// for.
type File struct {
	writing sync.Mutex // one write at a time
	mu      sync.Mutex
	path    string
	data    savedState
	// dirty says that the file is behind data, because its last write failed or was put off.
	dirty bool

	// SkipIfEmpty keeps an empty data directory empty (member.Empty). No claim is made from one.
	SkipIfEmpty bool
	// writeBegan is when the write that is under way began. Zero: there is none. mu guards it.
	writeBegan time.Time
}

// savedState is the content of the state file. Its JSON is a released format.
type savedState struct {
	Own  savedClaim        `json:"own_claim"`
	Seen map[string]uint64 `json:"generations_seen"`
	Site Site              `json:"site"`

	Nonces map[string]string `json:"nonces_seen,omitempty"` // of each record, at its last read (P3)

	Probed   string `json:"arbiter_probed,omitempty"` // the arbiter whose store last passed its probe
	ProbedAs uint64 `json:"probed_as,omitempty"`      // the member ID in that scratch register's name

	Etcd *etcdsettings.Etcd `json:"etcd_settings,omitempty"` // for a start while etcd is down

	ArbiterAddresses map[string][]string `json:"arbiter_addresses,omitempty"` // by host name
}

// savedClaim is a failover.Own in the state file.
type savedClaim struct {
	RecordID   string           `json:"record_id,omitempty"`
	Generation uint64           `json:"generation,omitempty"`
	Nonces     []string         `json:"claim_nonces,omitempty"`
	End        arbiter.Position `json:"log_end"`
	Fork       arbiter.Position `json:"fork"`
	Mark       uint64           `json:"commit_mark,omitempty"`
	Applied    uint64           `json:"applied,omitempty"`
}

// Site is how this member and its neighbour are reached.
type Site struct {
	MemberID uint64           `json:"member_id,omitempty"` // for when the WAL is lost or damaged
	Name     string           `json:"name,omitempty"`
	PeerURLs []string         `json:"peer_urls,omitempty"`
	Other    []etcdapi.Member `json:"other,omitempty"`
	Version  uint32           `json:"etcd_version,omitempty"`
	// OtherVersion is that of the other member's etcd, which decides whether a claim needs its note
	// (P34).
	OtherVersion uint32 `json:"other_etcd_version,omitempty"`

	// Advertised is etcd's --initial-advertise-peer-urls as last seen, so that a change shows.
	Advertised []string `json:"advertised_peer_urls,omitempty"`
	// Former has what PeerURLs were before such changes, until the member list has caught up.
	Former [][]string `json:"former_peer_urls,omitempty"`

	// FencedAsNew: the cluster that etcd has founded here is kept down, and so does not age (P23).
	FencedAsNew bool `json:"fenced_as_new,omitempty"`
	// Single: the store had no record for this etcd, which leads alone without a token. So it is of
	// no pair, and its start needs no arbiter (P38).
	Single bool `json:"single,omitempty"`
	// Outranked is why this member must not lead alone, although its record may name it (P37).
	Outranked Outranked `json:"outranked,omitzero"`
	// SetAside: the rejoin that is under way has begun from an empty log (P13).
	SetAside bool `json:"set_aside,omitempty"`

	// EtcdLog is where etcd has last logged, which an etcd that exits at once does not show.
	EtcdLog etcdprocess.Log `json:"etcd_log,omitzero"`
	// EtcdFiles is what the running etcd has read, so that the next agent can tell a change too.
	EtcdFiles etcdprocess.Loaded `json:"etcd_files,omitzero"`
}

// Outranked describes data whose member has met another lone leader with a better title. It is void
// for other data: after a rejoin or a forced claim, and in a pair.
type Outranked struct {
	Member uint64 `json:"member_id"`
	Term   uint64 `json:"term"`
	// SameRecord says that both were bound to one record, which decides once the other one is gone.
	SameRecord bool `json:"same_record"`
}

// read reads the file. The state is empty if there is no file, and after an error.
func read(dataDir string) (d savedState, err error) {
	path := filepath.Join(dataDir, Name)
	b, err := textfile.ReadBytes(path)
	switch {
	case err == nil:
		err = json.Unmarshal(b, &d)
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	}
	if err != nil {
		d = savedState{}
		err = fmt.Errorf("the agent's state file %s: %w", path, err)
	}
	if d.Seen == nil {
		d.Seen = map[string]uint64{}
	}
	return d, err
}

// Load reads the state file for the agent that owns it. A file that cannot be understood
// is set aside and the agent runs without it, because no role depends on the file.
func Load(dataDir string) (m *File, warn error, err error) {
	m = &File{path: filepath.Join(dataDir, Name)}
	m.data, err = read(dataDir)
	if file := new(fs.PathError); err == nil || errors.As(err, &file) {
		return m, nil, err
	}
	aside := m.path + ".unreadable"
	if rerr := os.Rename(m.path, aside); rerr != nil {
		return nil, nil, fmt.Errorf("%w; and it cannot be set aside: %w", err, rerr)
	}
	return m, fmt.Errorf("%w; it is kept as %s", err, aside), nil
}

// Copy reads the state file for anyone but its owner, and is never written back. After an error it
// is empty, and usable all the same.
func Copy(dataDir string) (*File, error) {
	d, err := read(dataDir)
	return &File{data: d}, err
}

// OwnClaim is the stored claim, as the core knows it.
func (m *File) OwnClaim() failover.Own {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := failover.Own{RecordID: m.data.Own.RecordID, Generation: m.data.Own.Generation,
		End: m.data.Own.End, Fork: m.data.Own.Fork, Mark: m.data.Own.Mark, Applied: m.data.Own.Applied}
	copy(o.Nonces[:], m.data.Own.Nonces)
	return o
}

// SetOwnClaim stores a claim, durably, before its swap is sent (P16).
func (m *File) SetOwnClaim(o failover.Own) error {
	return m.update(func(d *savedState) bool {
		d.Own = savedClaim{RecordID: o.RecordID, Generation: o.Generation, End: o.End,
			Fork: o.Fork, Mark: o.Mark, Applied: o.Applied}
		for _, n := range o.Nonces {
			if n != "" {
				d.Own.Nonces = append(d.Own.Nonces, n)
			}
		}
		return true
	})
}

// GenerationsSeen returns the generations that RecordGeneration was given, also while their write
// is still running. The returned map is never changed.
func (m *File) GenerationsSeen() map[string]uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Seen
}

// RecordGeneration saves a generation of a record and returns the highest one read before (P17). If
// the file cannot be written, the next call tries again.
func (m *File) RecordGeneration(id string, generation uint64) (before uint64, err error) {
	err = m.update(func(d *savedState) bool {
		before = d.Seen[id]
		if generation <= before {
			return m.dirty
		}
		seen := make(map[string]uint64, len(d.Seen)+1)
		maps.Copy(seen, d.Seen)
		seen[id] = generation
		d.Seen = seen
		return true
	})
	return before, err
}

// NoncesSeen returns what RecordNonce was given last for each record. It is not nil.
func (m *File) NoncesSeen() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	nonces := map[string]string{}
	maps.Copy(nonces, m.data.Nonces)
	return nonces
}

// RecordNonce saves the nonce that a record has now.
func (m *File) RecordNonce(id, nonce string) error {
	nonces := m.NoncesSeen()
	nonces[id] = nonce
	return m.update(func(d *savedState) bool {
		changed := d.Nonces[id] != nonce
		d.Nonces = nonces
		return changed
	})
}

// Site returns what is known of both members. The caller must not change its slices.
func (m *File) Site() Site {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Site
}

// UpdateSite lets f change the Site, and writes the file if f says that it has.
func (m *File) UpdateSite(f func(*Site) bool) error {
	return m.update(func(d *savedState) bool { return f(&d.Site) })
}

// ProbedArbiter is the arbiter whose store last passed.
func (m *File) ProbedArbiter() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Probed
}

// SetProbed notes that the arbiter's store passed its probe, with a scratch register named after
// the member ID scratchID. An empty arbiter means that the store failed.
func (m *File) SetProbed(arbiter string, scratchID uint64) error {
	return m.update(func(d *savedState) bool {
		changed := d.Probed != arbiter || scratchID != 0 && d.ProbedAs != scratchID
		d.Probed = arbiter
		if scratchID != 0 {
			d.ProbedAs = scratchID
		}
		return changed
	})
}

// ScratchID is the member ID that names the scratch register. The ID of the last passed probe is
// kept after a rejoin, because a store that permits names one by one does not know the new ID.
func (m *File) ScratchID(member uint64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.data.ProbedAs != 0 {
		return m.data.ProbedAs
	}
	return member
}

// EtcdSettings are those that SetEtcdSettings has stored last, or nil.
func (m *File) EtcdSettings() *etcdsettings.Etcd {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Etcd
}

// SetEtcdSettings stores etcd's settings. Nil leaves the stored ones alone.
func (m *File) SetEtcdSettings(e *etcdsettings.Etcd) error {
	return m.update(func(d *savedState) bool {
		changed := e != nil && !reflect.DeepEqual(d.Etcd, e)
		if changed {
			d.Etcd = e
		}
		return changed
	})
}

// ArbiterAddresses are those that SetArbiterAddresses has stored last. The map is never changed.
func (m *File) ArbiterAddresses() map[string][]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.ArbiterAddresses
}

// SetArbiterAddresses stores the addresses of host names. An empty map leaves the stored one alone.
func (m *File) SetArbiterAddresses(hosts map[string][]string) (changed bool, err error) {
	err = m.update(func(d *savedState) bool {
		changed = len(hosts) > 0 && !maps.EqualFunc(d.ArbiterAddresses, hosts, slices.Equal)
		if changed {
			d.ArbiterAddresses = hosts
		}
		return changed
	})
	return changed, err
}

// Save writes the file, whether anything has changed or not.
func (m *File) Save() error { return m.update(func(*savedState) bool { return true }) }

// update writes the file if f says that something changed. After an error the value in memory is
// the new one all the same, but it is not durable.
func (m *File) update(f func(*savedState) bool) error {
	m.mu.Lock()
	changed := f(&m.data)
	m.mu.Unlock()
	if !changed || m.path == "" { // no path: a Copy, which is never written
		return nil
	}
	if err := m.write(); err != nil {
		return fmt.Errorf("the agent's state file: %w", err)
	}
	return nil
}

// write stores the newest data. It does not hold mu meanwhile, because the loop needs that to go on
// beside a disk that hangs.
func (m *File) write() error {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	b, err := json.MarshalIndent(m.data, "", "  ")
	m.writeBegan = time.Now()
	m.mu.Unlock()
	skip := m.SkipIfEmpty && member.Empty(filepath.Dir(m.path))
	if err == nil && !skip {
		err = member.WriteDurably(m.path, append(b, '\n'))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writeBegan = time.Time{}
	m.dirty = skip || err != nil
	return err
}

// Hangs returns an error while the disk has not finished a write within limit.
func (m *File) Hangs(now time.Time, limit time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writeBegan.IsZero() || now.Sub(m.writeBegan) < limit {
		return nil
	}
	return fmt.Errorf("a write of %s has not finished for more than %v", m.path, limit)
}
