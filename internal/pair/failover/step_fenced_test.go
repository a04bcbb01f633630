package failover

import "testing"

// A person decides between a new cluster and the record of an old pair (P23).
func TestFenceOfANewCluster(t *testing.T) {
	base := representative(Fenced)
	foundedAnew(&base)
	base.Fence.Why, base.Why = Founded, Founded
	vary(t, base, afterTick, []variant[ending]{
		{"it is new", unchanged, ends(Fenced, Founded, ReadRecord)},
		{"it is in use", func(s *State) { s.Obs.InUse = true }, ends(Releasing, None, Release)},
		{"it is in use, and not stopped yet", func(s *State) {
			s.Obs.InUse, s.Locked = true, false
		}, ends(Fenced, Founded, Stop, ReadRecord)},
	})
	vary(t, base, afterRead, []variant[ending]{
		{"the record was deleted", func(s *State) { s.RecStatus = Absent }, ends(Releasing, None, Release)},
		{"the same, before etcd has stopped", func(s *State) {
			s.RecStatus, s.Locked = Absent, false
		}, ends(Fenced, Founded)},
		{"the arbiter is silent", func(s *State) { s.RecStatus = Unavailable }, ends(Fenced, Founded)},
	})
}

func TestStoppedEtcdGetsOptionalLocksBack(t *testing.T) {
	base := representative(Fenced)
	base.Fence.Optional = true
	base.Obs.StartState = StartStopped
	vary(t, base, afterTick, []variant[ending]{
		{"at once", unchanged, ends(Releasing, None, Release)},
		{"after the call in flight", func(s *State) { s.SiteAction = ListMembers },
			ends(Fenced, Overridden, ReadRecord)},
	})
}

// In a partition, the call to the survivor nearly always has the slot when the record is read.
func TestFenceIsLiftedWhenTheSurvivorIsSilent(t *testing.T) {
	s := representative(Fenced)
	s.Rec = recordOf(idA, "mine")
	s.List = List{}
	same(t, "the step", afterList(s), ends(Releasing, None, Release))
}
