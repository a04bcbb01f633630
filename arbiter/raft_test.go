package arbiter

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestRaftNotes(t *testing.T) {
	r := plain()
	r.Raft = [2]RaftNote{{Member: 0xa, Etcd: 3<<16 | 6}, {Member: 0xb}}
	stored, err := Encode(r)
	if err != nil {
		t.Fatal(err)
	}
	const a, b = `"id":"000000000000000a"`, `"id":"000000000000000b"`
	const notes = `[{` + a + `,"etcd":"3.6"},{` + b + `}]`
	if !bytes.Contains(stored, []byte(`"raft":`+notes)) {
		t.Fatalf("the stored record lacks %s:\n%s", notes, stored)
	}
	back, err := Decode(stored)
	if err != nil || back != r {
		t.Errorf("decoded %+v, %v", back, err)
	}
	if got := back.RaftNoteOf(0xc); got != (RaftNote{}) {
		t.Errorf("a member without a note has %+v", got)
	}
	for bad, says := range map[string]string{
		`[{` + a + `},{` + b + `},{}]`: "the limit is 2",
		`[{` + a + `},{` + a + `}]`:    "two notes of 000000000000000a",
		`[{"etcd":"3.6"}]`:             "raft[0] has no id",
		`[{` + a + `,"etcd":"3.6.4"}]`: "not a version",
		`[{` + a + `,"etcd":3.6}]`:     "raft[0].etcd",
		`{` + a + `}`:                  "raft",
	} {
		_, err := Decode(bytes.Replace(stored, []byte(notes), []byte(bad), 1))
		if !errors.Is(err, ErrGarbage) || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v, want garbage with %q", bad, err, says)
		}
	}
}
