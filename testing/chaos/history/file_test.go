package history

import "testing"

// A run that ends after its forced claim has no final state, and has still given up those writes.
func TestForcedClaimOfAnUnfinishedRun(t *testing.T) {
	dir := t.TempDir()
	saved := History{
		Ops:    []Op{{Outcome: OK, Revision: 7}, {Outcome: OK, Revision: 8}},
		Forced: &Forced{Kept: 7, Next: 1000},
	}
	if err := saved.Save(dir); err != nil {
		t.Fatal(err)
	}
	loaded, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	ops := loaded.WithoutLoss().Ops
	if loaded.Final != nil || ops[0].Outcome != OK || ops[1].Outcome != Failed {
		t.Errorf("the final state is %v, and the operations are %+v", loaded.Final, ops)
	}
}
