package member

import (
	"math"

	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// Membership is the member list in a database, as of one of its transactions.
type Membership struct {
	Applied uint64 // consistent_index
	Members []failover.ConfMember
	Removed []uint64
}

// StoredMembership reads as StoredMembers does. It reads no key, so it also succeeds beside an etcd
// that applies its log as fast as it can.
func StoredMembership(dataDir string) (Membership, error) {
	db, err := stored(dataDir, (*database).readMembership)
	return Membership{db.applied, Configuration(db.members), db.removed}, err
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
