package preflight

import "testing"

// A process of no unit and no pod, like this test, is one whose restart policy is unknown.
func TestInspectRestarter(t *testing.T) {
	if r := inspectRestarter(t.Context(), 1<<30); r.Err == nil || r.Unit != "" || r.Pod {
		t.Errorf("a process that does not exist: %+v", r)
	}
}
