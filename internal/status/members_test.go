package status

import (
	"testing"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agentreport"
)

// A leader of two voters may be unable to commit, and then its agent knows better.
func TestRoleBeforeTheAgentHasSeenItsTakeover(t *testing.T) {
	for want, voters := range map[string][]etcdapi.Member{"alone": {{ID: 1}}, "leaderless": {{ID: 1}, {ID: 2}}} {
		m := Member{ID: arbiter.KnownID(1), report: &agentreport.Report{Role: "leaderless"},
			etcd: &etcdapi.Answer{Member: 1, Leader: 1, Members: voters}}
		m.describe(0)
		if m.Role != want {
			t.Errorf("with %d voters the role is %s, want %s", len(voters), m.Role, want)
		}
	}
}

func TestReportInARestoredSnapshotDoesNotArm(t *testing.T) {
	for want, voters := range map[bool][]etcdapi.Member{false: {{ID: 1}}, true: {{ID: 1}, {ID: 2}}} {
		list := memberList{{ID: arbiter.KnownID(1),
			report: &agentreport.Report{Armed: true, Role: "leading", Generation: 1},
			etcd:   &etcdapi.Answer{Member: 1, Leader: 1, Members: voters}}}
		got, _, _ := members(list, nil, nil, &arbiter.Record{Generation: 1})
		if armed := got[0].Armed != nil && *got[0].Armed; armed != want {
			t.Errorf("with %d voters: armed is %t", len(voters), armed)
		}
	}
}
