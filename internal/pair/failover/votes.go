package failover

// voteMayNotCount says whether the other member's Raft may not count self as a voter, although
// every member list shows one. That happens to a learner whose peer URLs were changed before it was
// promoted. changes are those of the log up to the applied index, oldest first.
//
// At a restart etcd 3.6 rebuilds Raft's configuration from the log, from its last snapshot on.
// There the change of URLs copies what the database says now, a voter, into the data against which
// the changes are validated. So the promotion is rejected, as the member is no learner
// (server/etcdserver/api/membership, UpdateRaftAttributes; 3.5 keeps such data of its own, 3.7
// starts from the database). Before 3.6.12, and in 3.5 before the same fix (etcd #21694), the
// change itself made the learner a voter in the database, and never in Raft. Either way the other
// member of a pair leads alone, without any claim, and continues in a partition.
// TestVoteThatARestartForgets shows that on real etcd.
//
// A change that came before the log's beginning is not seen.
func voteMayNotCount(self uint64, changes []PlacedChange) (unsure bool) {
	state := idUnknown
	moved := false
	for _, c := range changes {
		if c.ID != self {
			continue
		}
		switch c.Kind {
		case ChangeAddLearner:
			if state == idUnknown {
				state = idLearner
			}
		case ChangeAdd:
			state = idVoter
		case ChangeUpdate:
			unsure = unsure || state == idLearner
			moved = state == idUnknown // it matters only while the state stays unknown
		case ChangePromote:
			unsure = unsure || (moved && state == idUnknown) // its addition has left the log
			state = idVoter
		}
	}
	return unsure
}
