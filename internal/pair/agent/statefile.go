package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/textfile"
)

// StateFileName is the name of the state file, beside the member directory. Losing it changes no
// role (F9).
const StateFileName = "twok-memory.json"

// stateFile holds what outlives the agent's process: its own last claim (P16), the highest
// generation read of each record (P17), and addresses, which a crash-looping etcd cannot be asked
// for.
type stateFile struct {
	writing sync.Mutex // one write at a time
	mu      sync.Mutex
	path    string
	data    savedState
	// dirty says that the file is behind data, because its last write failed or was put off.
	dirty bool

	// skipIfEmpty keeps an empty data directory empty (member.Empty). No claim is made from one.
	skipIfEmpty bool
	// writeBegan is when the write that is under way began. Zero: there is none. mu guards it.
	writeBegan time.Time
}

// savedState is the content of the state file. Its JSON is a released format.
type savedState struct {
	Own  savedClaim        `json:"own_claim"`
	Seen map[string]uint64 `json:"generations_seen"`
	Site siteInfo          `json:"site"`

	Probed   string `json:"arbiter_probed,omitempty"` // the arbiter whose store last passed its probe
	ProbedAs uint64 `json:"probed_as,omitempty"`      // the member ID in that scratch register's name

	Etcd *etcdsettings.Etcd `json:"etcd_settings,omitempty"` // see SavedEtcdSettings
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

// siteInfo is how this member and its neighbour are reached.
type siteInfo struct {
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
	// SetAside: the rejoin that is under way has begun from an empty log (P13).
	SetAside bool `json:"set_aside,omitempty"`

	// EtcdLog is where etcd has last logged, which an etcd that exits at once does not show.
	EtcdLog etcdprocess.Log `json:"etcd_log,omitzero"`
}

// readStateFile reads the file. The state is empty if there is no file, and after an error.
func readStateFile(dataDir string) (d savedState, err error) {
	path := filepath.Join(dataDir, StateFileName)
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

// loadStateFile reads the state file for the agent that owns it. A file that cannot be understood
// is set aside and the agent runs without it, because no role depends on the file.
func loadStateFile(dataDir string) (m *stateFile, warn error, err error) {
	m = &stateFile{path: filepath.Join(dataDir, StateFileName)}
	m.data, err = readStateFile(dataDir)
	if file := new(fs.PathError); err == nil || errors.As(err, &file) {
		return m, nil, err
	}
	aside := m.path + ".unreadable"
	if rerr := os.Rename(m.path, aside); rerr != nil {
		return nil, nil, fmt.Errorf("%w; and it cannot be set aside: %w", err, rerr)
	}
	return m, fmt.Errorf("%w; it is kept as %s", err, aside), nil
}

// ownClaim is the stored claim, as the core knows it.
func (m *stateFile) ownClaim() failover.Own {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := failover.Own{RecordID: m.data.Own.RecordID, Generation: m.data.Own.Generation,
		End: m.data.Own.End, Fork: m.data.Own.Fork, Mark: m.data.Own.Mark, Applied: m.data.Own.Applied}
	copy(o.Nonces[:], m.data.Own.Nonces)
	return o
}

// setOwnClaim stores a claim, durably, before its swap is sent (P16).
func (m *stateFile) setOwnClaim(o failover.Own) error {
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

// generationsSeen returns the generations that recordGeneration has saved. The returned map is
// never changed.
func (m *stateFile) generationsSeen() map[string]uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Seen
}

// recordGeneration saves a generation of a record and returns the highest one read before (P17). If
// the file cannot be written, the next call tries again.
func (m *stateFile) recordGeneration(id string, generation uint64) (before uint64, err error) {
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

func (m *stateFile) site() siteInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Site
}

func (m *stateFile) updateSite(f func(*siteInfo) bool) error {
	return m.update(func(d *savedState) bool { return f(&d.Site) })
}

// probedArbiter is the arbiter whose store last passed.
func (m *stateFile) probedArbiter() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Probed
}

// setProbed notes that the arbiter's store passed its probe, with a scratch register named after
// the member ID scratchID. An empty arbiter means that the store failed.
func (m *stateFile) setProbed(arbiter string, scratchID uint64) error {
	return m.update(func(d *savedState) bool {
		changed := d.Probed != arbiter || scratchID != 0 && d.ProbedAs != scratchID
		d.Probed = arbiter
		if scratchID != 0 {
			d.ProbedAs = scratchID
		}
		return changed
	})
}

// scratchID is the member ID that names the scratch register. The ID of the last passed probe is
// kept after a rejoin, because a store that permits names one by one does not know the new ID.
func (m *stateFile) scratchID(member uint64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.data.ProbedAs != 0 {
		return m.data.ProbedAs
	}
	return member
}

// update writes the file if f says that something changed. After an error the value in memory is
// the new one all the same, but it is not durable.
func (m *stateFile) update(f func(*savedState) bool) error {
	m.mu.Lock()
	changed := f(&m.data)
	m.mu.Unlock()
	if !changed || m.path == "" { // no path: Check's copy, which is never written
		return nil
	}
	if err := m.write(); err != nil {
		return fmt.Errorf("the agent's state file: %w", err)
	}
	return nil
}

// write stores the newest data. It does not hold mu meanwhile, because the loop needs that to go on
// beside a disk that hangs.
func (m *stateFile) write() error {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	b, err := json.MarshalIndent(m.data, "", "  ")
	m.writeBegan = time.Now()
	m.mu.Unlock()
	skip := m.skipIfEmpty && member.Empty(filepath.Dir(m.path))
	if err == nil && !skip {
		err = member.WriteDurably(m.path, append(b, '\n'))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writeBegan = time.Time{}
	m.dirty = skip || err != nil
	return err
}

// hangs returns an error while the disk has not finished a write for long.
func (m *stateFile) hangs(now time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writeBegan.IsZero() || now.Sub(m.writeBegan) < hangsAfter {
		return nil
	}
	return fmt.Errorf("a write of %s has not ended for more than %v", m.path, hangsAfter)
}

// Identity is what the agent of this data directory last knew of its own member: its name and ID,
// empty and zero if it never ran. It changes nothing.
func Identity(dataDir string) (name string, id uint64, err error) {
	d, err := readStateFile(dataDir)
	return d.Site.Name, d.Site.MemberID, err
}

// SavedEtcdSettings returns the settings that the etcd of a data directory had when its agent last
// took any, or nil. The check data-dir reports a state file that cannot be read.
func SavedEtcdSettings(dataDir string) *etcdsettings.Etcd {
	d, _ := readStateFile(dataDir)
	return d.Etcd
}

// saveEtcdSettings keeps etcd's settings for a start of the agent while etcd is down.
func (a *Agent) saveEtcdSettings() {
	err := a.stateFile.update(func(d *savedState) bool {
		changed := a.cfg().EtcdToSave != nil && !reflect.DeepEqual(d.Etcd, a.cfg().EtcdToSave)
		if changed {
			d.Etcd = a.cfg().EtcdToSave
		}
		return changed
	})
	if err != nil {
		a.log.Warn("etcd's settings could not be stored", zap.Error(err))
	}
}
