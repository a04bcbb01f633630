package agentreport

import (
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// testing/e2e has the tests on real pairs.

func TestDecode(t *testing.T) {
	const armed = `{"format":1,"armed":true,"role":"leading","added later":1}`
	for _, c := range []struct {
		value string
		lease int64
		ok    bool
	}{
		{armed, 1, true},
		{armed, 0, false},
		{`{"format":2,"armed":true,"role":"leading"}`, 1, false},
		{`{"format":1,"armed":true}`, 1, false},
		{"armed", 1, false},
	} {
		r, ok := decode(&mvccpb.KeyValue{Value: []byte(c.value), Lease: c.lease})
		if ok != c.ok || ok && !r.Armed {
			t.Errorf("%s with the lease %d: %+v, %t", c.value, c.lease, r, ok)
		}
	}
}

func TestDriftingDetailsAreNoChange(t *testing.T) {
	with := func(state, detail string) Report {
		return Report{Checks: []Check{{Name: "peer-certificate", State: state, Detail: detail}}}
	}
	old := with("warning", "5h1m left")
	for _, c := range []struct {
		now         Report
		soon, later bool
	}{
		{old, false, false},
		{with("warning", "5h0m left"), false, true},
		{with("refused", "expired"), true, true},
		{Report{}, true, true},
		{Report{Armed: true, Checks: old.Checks}, true, true},
	} {
		if outdated(old, c.now, false) != c.soon || outdated(old, c.now, true) != c.later {
			t.Errorf("%+v: want a write at once %t, within an hour %t", c.now, c.soon, c.later)
		}
	}
}
