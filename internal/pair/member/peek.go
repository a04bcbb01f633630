package member

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// Peek is what a data directory says to an agent that starts while etcd does not
// answer: identity and neighbours. It decides nothing; claims rest on Read alone.
type Peek struct {
	Member, Cluster uint64 // from the WAL; right whenever Member is not 0

	// TokenRead: the database was read, and all below is right as of Applied.
	TokenRead bool
	Applied   uint64 // consistent_index
	Name      string // this member's own, empty if unknown
	Members   []etcdapi.Member
	Removed   []uint64       // members_removed
	Token     failover.Token // applied; EntryTerm is not looked for
	Corrupt   bool           // the database holds another alarm than NOSPACE
	Founded   bool           // there never was another member
	InUse     bool           // with Founded: that cluster is not plainly new
}

// PeekDir reads a data directory without waiting and without changing anything.
// walDir is etcd's --wal-dir, or empty: <dataDir>/member/wal. With an error the result holds
// what could be read before it: the member's identity comes from the WAL and needs no lock.
//
// Errors: ErrHeld while etcd runs (or starts); fs.ErrNotExist without a database;
// ErrDatabase; errEmpty (with it); walsurgery.ErrNoWAL without a WAL, and the other errors of
// walsurgery.ReadMetadata. The lock is held for the moment of the reading: an etcd that
// starts just then waits that long.
func PeekDir(dataDir, walDir string) (Peek, error) {
	var p Peek
	if walDir == "" {
		walDir = filepath.Join(dataDir, "member", "wal")
	}
	md, err := walsurgery.ReadMetadata(walDir)
	if err != nil {
		return p, fmt.Errorf("peek into %s: %w", dataDir, err)
	}
	p.Member = md.MemberID
	p.Cluster = md.ClusterID
	lock, err := TryLock(dataDir)
	if err != nil {
		return p, fmt.Errorf("peek into %s: %w", dataDir, err)
	}
	db, err := readDatabase(lock)
	if err = errors.Join(err, lock.Release()); err != nil {
		return p, fmt.Errorf("peek into %s: %w", dataDir, err)
	}
	p.TokenRead = true
	p.Applied = db.applied
	p.Name = db.name(p.Member)
	p.Members = db.members
	p.Removed = db.removed
	p.Token, _ = db.token.decoded() // an error shows as Token.Bad
	p.Corrupt = db.corrupt
	p.Founded = db.onlyEver(p.Member)
	if !p.Founded {
		return p, nil
	}
	// A cluster does not age while its etcd is kept down.
	file, err := os.Stat(DBPath(dataDir))
	p.InUse = true
	if err == nil {
		p.InUse, err = db.inUse(dataDir, file.ModTime())
	}
	return p, err
}
