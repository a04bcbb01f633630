package walsurgery

import (
	"path/filepath"
	"testing"
)

func TestCopyForCluster(t *testing.T) {
	l := newEtcdLog(t)
	l.write(t, l.last+1, 3, []byte("entry"))
	must(t, l.Close())
	want, err := ReadMetadata(l.dir)
	must(t, err)
	want.ClusterID++
	to := filepath.Join(t.TempDir(), "wal")
	must(t, CopyForCluster(l.dir, to, want.ClusterID))
	copied, err := Inspect(nil, to)
	must(t, err)
	defer copied.Close()
	if got := copied.Summary(); got.Metadata != want || got.Last.Index != l.last {
		t.Errorf("the copy is %+v, want %+v up to entry %d", got, want, l.last)
	}
}
