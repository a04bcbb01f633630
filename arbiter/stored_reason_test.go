package arbiter

import (
	"strings"
	"testing"
)

// A reason as long as the first release wrote it outlives a pause. It is cut only in a record that
// could not be written otherwise.
func TestStoredReasonIsKept(t *testing.T) {
	r := plain()
	r.Reason, r.Pause, r.Note = strings.Repeat("r", 128), true, "paused"
	b, err := Encode(Fit(r))
	if err != nil {
		t.Fatal(err)
	}
	if back, err := Decode(b); err != nil || back != r {
		t.Errorf("%v: the reason has %d bytes", err, len(back.Reason))
	}
	if r.Reason += "r"; len(Fit(r).Reason) != MaxReason {
		t.Errorf("of a longer reason %d bytes are left", len(Fit(r).Reason))
	}
	r = largest()
	r.Reason = strings.Repeat("r", 128)
	if _, err := Encode(Fit(r)); err != nil {
		t.Errorf("the largest record: %v", err)
	}
}
