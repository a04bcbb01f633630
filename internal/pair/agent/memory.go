package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/textfile"
)

// MemoryName is the file beside the member directory that keeps what an agent
// remembers. Losing it changes no role (F9).
const MemoryName = "twok-memory.json"

// memory is what outlives the agent's process: its own last claim (P16), the
// highest generation read of each record (P17), and addresses, which a crash-looping
// etcd cannot be asked for.
type memory struct {
	mu   sync.Mutex
	path string
	d    memoryFile
	due  bool // the file is behind d: its last write failed, or was put off

	spareEmpty bool // no file is made in an empty data directory, from which no claim is made either
}

type memoryFile struct {
	Own  ownFile           `json:"own_claim"`
	Seen map[string]uint64 `json:"generations_seen"`
	Site siteInfo          `json:"site"`

	Probed   string `json:"arbiter_probed,omitempty"` // the arbiter whose store last passed its probe
	ProbedAs uint64 `json:"probed_as,omitempty"`      // the member ID in that scratch register's name

	Etcd *etcdsettings.Etcd `json:"etcd_settings,omitempty"` // see Remembered
}

type ownFile struct {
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
	MemberID uint64           `json:"member_id,omitempty"` // for when the WAL cannot say it any more
	Name     string           `json:"name,omitempty"`
	PeerURLs []string         `json:"peer_urls,omitempty"`
	Other    []etcdapi.Member `json:"other,omitempty"`
	Version  uint32           `json:"etcd_version,omitempty"`

	// Advertised is etcd's --initial-advertise-peer-urls as last seen, so that a change shows.
	Advertised []string `json:"advertised_peer_urls,omitempty"`
	// Former has what PeerURLs were before such changes, until the member list has caught up.
	Former [][]string `json:"former_peer_urls,omitempty"`

	// FencedAsNew: the cluster that etcd has founded here is kept down, and so does not age (P23).
	FencedAsNew bool `json:"fenced_as_new,omitempty"`
}

// readMemory reads the file. The memory is empty if there is no file, and after an error.
func readMemory(dataDir string) (d memoryFile, err error) {
	path := filepath.Join(dataDir, MemoryName)
	b, err := textfile.ReadBytes(path)
	switch {
	case err == nil:
		err = json.Unmarshal(b, &d)
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	}
	if err != nil {
		d, err = memoryFile{}, fmt.Errorf("the agent's state file %s: %w", path, err)
	}
	if d.Seen == nil {
		d.Seen = map[string]uint64{}
	}
	return d, err
}

// loadMemory reads the memory for the agent that owns it. A file that cannot be understood is set
// aside and the agent runs without it, because no role depends on the file.
func loadMemory(dataDir string) (m *memory, warn error, err error) {
	m = &memory{path: filepath.Join(dataDir, MemoryName)}
	m.d, err = readMemory(dataDir)
	if file := new(fs.PathError); err == nil || errors.As(err, &file) {
		return m, nil, err
	}
	aside := m.path + ".unreadable"
	if rerr := os.Rename(m.path, aside); rerr != nil {
		return nil, nil, fmt.Errorf("%w; and it cannot be set aside: %w", err, rerr)
	}
	return m, fmt.Errorf("%w; it is kept as %s", err, aside), nil
}

// own is the stored claim, as the core knows it.
func (m *memory) own() failover.Own {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := failover.Own{RecordID: m.d.Own.RecordID, Generation: m.d.Own.Generation, End: m.d.Own.End,
		Fork: m.d.Own.Fork, Mark: m.d.Own.Mark, Applied: m.d.Own.Applied}
	copy(o.Nonces[:], m.d.Own.Nonces)
	return o
}

// setOwn stores a claim, durably, before its swap is sent (P16).
func (m *memory) setOwn(o failover.Own) error {
	return m.change(func(d *memoryFile) bool {
		d.Own = ownFile{RecordID: o.RecordID, Generation: o.Generation, End: o.End,
			Fork: o.Fork, Mark: o.Mark, Applied: o.Applied}
		for _, n := range o.Nonces {
			if n != "" {
				d.Own.Nonces = append(d.Own.Nonces, n)
			}
		}
		return true
	})
}

// seen returns the generations that see has noted. The returned map is never changed.
func (m *memory) seen() map[string]uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.d.Seen
}

// see notes a generation of a record and returns the highest one read before (P17). If the file
// cannot be written, the next call tries again.
func (m *memory) see(recordID string, generation uint64) (before uint64, err error) {
	err = m.change(func(d *memoryFile) bool {
		before = d.Seen[recordID]
		if generation <= before {
			return m.due
		}
		seen := make(map[string]uint64, len(d.Seen)+1)
		maps.Copy(seen, d.Seen)
		seen[recordID] = generation
		d.Seen = seen
		return true
	})
	return before, err
}

func (m *memory) site() siteInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.d.Site
}

func (m *memory) setSite(f func(*siteInfo) bool) error {
	return m.change(func(d *memoryFile) bool { return f(&d.Site) })
}

// probed is the arbiter whose store last passed.
func (m *memory) probed() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.d.Probed
}

// setProbed notes that the arbiter's store passed its probe, with a scratch register named after
// the member ID "as". An empty arbiter means that the store failed.
func (m *memory) setProbed(arbiter string, as uint64) error {
	return m.change(func(d *memoryFile) bool {
		changed := d.Probed != arbiter || as != 0 && d.ProbedAs != as
		d.Probed = arbiter
		if as != 0 {
			d.ProbedAs = as
		}
		return changed
	})
}

// probeAs is the member ID that names the scratch register. The ID of the last passed probe is kept
// after a return, because a store that permits names one by one does not know the new ID.
func (m *memory) probeAs(member uint64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.d.ProbedAs != 0 {
		return m.d.ProbedAs
	}
	return member
}

// change writes the file if f says that something changed. After an error the
// value in memory is the new one all the same; only its durability is not given.
func (m *memory) change(f func(*memoryFile) bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !f(&m.d) || m.path == "" { // no path: Check's copy, which is never written
		return nil
	}
	b, err := json.MarshalIndent(m.d, "", "  ")
	if err != nil {
		return fmt.Errorf("the agent's state file: %w", err)
	}
	if m.due = true; m.spareEmpty && member.Empty(filepath.Dir(m.path)) {
		return nil
	}
	if err := member.WriteDurably(m.path, append(b, '\n')); err != nil {
		return fmt.Errorf("the agent's state file: %w", err)
	}
	m.due = false
	return nil
}

// Identity is what the agent of this data directory last knew of its own member: its name and ID,
// empty and zero if it never ran. It changes nothing.
func Identity(dataDir string) (name string, id uint64, err error) {
	d, err := readMemory(dataDir)
	return d.Site.Name, d.Site.MemberID, err
}
