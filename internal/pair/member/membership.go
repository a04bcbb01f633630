package member

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// maxConfState bounds what is read of a value whose length may be damaged.
const maxConfState = 64 << 10

// Membership is the member list in a database, as of one of its transactions.
type Membership struct {
	Applied uint64 // consistent_index
	Members []failover.ConfMember
	Removed []uint64
	Raft    ConfState // zero: the database has none
}

// ConfState is Raft's configuration as etcd records it. It is not in step with the member list.
type ConfState struct {
	Voters   []uint64 `json:"voters"`
	Learners []uint64 `json:"learners"`
}

// StoredMembership reads as StoredMembers does. It reads no key, so it also succeeds beside an etcd
// that applies its log as fast as it can.
func StoredMembership(dataDir string) (Membership, error) {
	var raft ConfState
	db, err := stored(dataDir, func(db *database, t *tree) (err error) {
		if raft, err = readConfState(t); err != nil {
			return err
		}
		return db.readMembership(t)
	})
	return Membership{db.applied, etcdapi.Configuration(db.members), db.removed, raft}, err
}

func readConfState(t *tree) (raft ConfState, err error) {
	err = t.each(bucketMeta, false, func(e Element) (bool, error) {
		if string(e.Key) != keyConfState {
			return false, nil
		}
		value, err := e.Head(maxConfState)
		if err == nil {
			err = json.Unmarshal(value, &raft)
		}
		if err != nil {
			return true, fmt.Errorf("%s: %w", keyConfState, err)
		}
		return true, nil
	})
	slices.Sort(raft.Voters)
	slices.Sort(raft.Learners)
	return raft, err
}

// Changes returns every membership change in the log, committed or not, oldest first.
func Changes(log *walsurgery.Log) ([]failover.PlacedChange, error) {
	return appliedChanges(log, database{applied: math.MaxUint64})
}

// Survey returns as much of the data as concerns the members. log was read after m.
func (m Membership) Survey(log *walsurgery.Log) (failover.Data, error) {
	changes, err := Changes(log)
	if err != nil {
		return failover.Data{}, err
	}
	d := dataOfLog(log, 0)
	d.Applied = m.Applied
	return failover.Survey(d,
		failover.Membership{Applied: m.Members, Removed: m.Removed, Changes: changes}), nil
}

// TokenInLog returns the applied pair token if its entry is still in the log, and else the zero
// value. The log then shows what has become of the members that it names. It needs no lock.
func TokenInLog(dataDir string, log *walsurgery.Log) (failover.Token, error) {
	db, err := stored(dataDir, (*database).read)
	if err != nil {
		return failover.Token{}, err
	}
	token, err := db.token.decoded()
	if err != nil || !token.Present {
		return failover.Token{}, err
	}
	_, index, err := tokenEntry(log, db, token.Term)
	if index == 0 {
		return failover.Token{}, err
	}
	return token, nil
}
