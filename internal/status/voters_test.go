package status

import (
	"testing"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
)

// The settings and the record stay when a pair gets a third member.
func TestThreeVotersBesideTheirFormerRecord(t *testing.T) {
	list := []etcdapi.Member{{ID: 1}, {ID: 2}, {ID: 3}}
	var p Pair
	for _, m := range list {
		p.Members = append(p.Members, Member{ID: arbiter.FormatID(m.ID),
			etcd: &etcdapi.Answer{Member: m.ID, Leader: 1, Members: list}})
	}
	survivor := arbiter.Member{ID: 1}
	for name, c := range map[string]struct {
		record arbiter.Record
		voters int
	}{
		"the pair was whole":   {arbiter.Record{Generation: 2, WholeGeneration: 2, Survivor: survivor}, 3},
		"a member leads alone": {arbiter.Record{Generation: 2, Survivor: survivor}, 0},
	} {
		p.Arbiter.Record = &c.record
		if got := len(p.voters()); got != c.voters {
			t.Errorf("%s: %d voters, want %d", name, got, c.voters)
		}
	}
}
