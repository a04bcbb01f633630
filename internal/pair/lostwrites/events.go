package lostwrites

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/internal/pair/agentreport"
	"twok/internal/pair/member"
	"twok/walsurgery"
)

// listEvents lists the entries beyond the fork that change no key by themselves, from the WAL.
func (l *Listing) listEvents() error {
	d := l.d
	l.Events = nil
	if first := d.summary.First.Index; first > l.Fork.Low {
		l.note("the WAL no longer has the entries %d to %d: leases, users, alarms and members that "+
			"changed there are not listed", l.Fork.Low, first-1)
	}
	for e := range d.log.From(l.Fork.Low) {
		ev := Event{Index: e.Index, Term: e.Term, MayPredateFork: e.Index < l.Fork.High}
		if e.Index > l.Committed {
			ev.Certainty = Possibly
		}
		switch e.Kind {
		case walsurgery.KindConfChange:
			ev.Kind = "membership"
			ev.Detail = fmt.Sprintf("%s of member %x", e.Change.Type, e.Change.NodeID)
		case walsurgery.KindNormal:
			r, err := member.DecodeRequest(e.Data)
			switch {
			case err != nil:
				ev.Kind = "unknown"
				ev.Detail = err.Error()
			case r != nil:
				ev.Kind, ev.Detail = event(r)
			}
		default:
			if err := unreadable(e); err != nil {
				return err
			}
			ev.Kind = "unknown"
			ev.Detail = fmt.Sprint(e.Err)
		}
		if ev.Kind != "" {
			l.Events = append(l.Events, ev)
		}
	}
	return nil
}

// event names a request that is no write of keys; "" for those, and for what changes nothing.
// Passwords are not shown.
func event(r *pb.InternalRaftRequest) (kind, detail string) {
	switch {
	case agentreport.OwnsLease(r.LeaseGrant.GetID()), agentreport.OwnsLease(r.LeaseRevoke.GetID()):
		return "", "" // no client has lost anything by it
	case r.LeaseGrant != nil:
		return "lease-grant", fmt.Sprintf("lease %016x, TTL %d s", uint64(r.LeaseGrant.ID),
			r.LeaseGrant.TTL)
	case r.LeaseRevoke != nil:
		return "lease-revoke", fmt.Sprintf("lease %016x", uint64(r.LeaseRevoke.ID))
	case r.Compaction != nil:
		return "compaction", fmt.Sprintf("to revision %d", r.Compaction.Revision)
	case r.Alarm != nil && r.Alarm.Action != pb.AlarmRequest_GET:
		return "alarm", fmt.Sprintf("%s of %s at member %x",
			strings.ToLower(r.Alarm.Action.String()), r.Alarm.Alarm, r.Alarm.MemberID)
	case r.AuthEnable != nil:
		return "auth", "enable"
	case r.AuthDisable != nil:
		return "auth", "disable"
	case r.AuthUserAdd != nil:
		return "auth", fmt.Sprintf("add user %q", r.AuthUserAdd.Name)
	case r.AuthUserDelete != nil:
		return "auth", fmt.Sprintf("delete user %q", r.AuthUserDelete.Name)
	case r.AuthUserChangePassword != nil:
		return "auth", fmt.Sprintf("change the password of user %q", r.AuthUserChangePassword.Name)
	case r.AuthUserGrantRole != nil:
		return "auth", fmt.Sprintf("grant role %q to user %q", r.AuthUserGrantRole.Role,
			r.AuthUserGrantRole.User)
	case r.AuthUserRevokeRole != nil:
		return "auth", fmt.Sprintf("revoke role %q of user %q", r.AuthUserRevokeRole.Role,
			r.AuthUserRevokeRole.Name)
	case r.AuthRoleAdd != nil:
		return "auth", fmt.Sprintf("add role %q", r.AuthRoleAdd.Name)
	case r.AuthRoleDelete != nil:
		return "auth", fmt.Sprintf("delete role %q", r.AuthRoleDelete.Role)
	case r.AuthRoleGrantPermission != nil:
		p := r.AuthRoleGrantPermission.Perm
		return "auth", fmt.Sprintf("grant role %q %s of %s", r.AuthRoleGrantPermission.Name,
			strings.ToLower(p.GetPermType().String()), span(p.GetKey(), p.GetRangeEnd()))
	case r.AuthRoleRevokePermission != nil:
		return "auth", fmt.Sprintf("revoke role %q %s", r.AuthRoleRevokePermission.Role,
			span(r.AuthRoleRevokePermission.Key, r.AuthRoleRevokePermission.RangeEnd))
	case r.ClusterVersionSet != nil:
		return "cluster", "version " + r.ClusterVersionSet.Ver
	case r.ClusterMemberAttrSet != nil:
		return "cluster", fmt.Sprintf("member %x publishes %q", r.ClusterMemberAttrSet.Member_ID,
			r.ClusterMemberAttrSet.GetMemberAttributes().GetClientUrls())
	case r.DowngradeInfoSet != nil:
		return "cluster", fmt.Sprintf("downgrade to %s: %t", r.DowngradeInfoSet.Ver,
			r.DowngradeInfoSet.Enabled)
	}
	return "", ""
}

func span(key, end []byte) string {
	switch {
	case len(end) == 0:
		return fmt.Sprintf("%q", key)
	case len(end) == 1 && end[0] == 0:
		return fmt.Sprintf("%q and all keys after it", key)
	}
	return fmt.Sprintf("%q to %q", key, end)
}
