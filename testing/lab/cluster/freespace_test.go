package cluster

import "testing"

func TestCheckFreeSpace(t *testing.T) {
	if err := CheckFreeSpace(t.TempDir(), 1); err != nil {
		t.Error(err)
	}
	if err := CheckFreeSpace(t.TempDir(), 1<<60); err == nil {
		t.Error("every disk has room for an exabyte")
	}
}
