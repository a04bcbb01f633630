package agent

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
	"twok/testing/lab"
)

func TestReadHedged(t *testing.T) {
	for name, c := range map[string]struct {
		fault     arbitertest.Fault
		times     int
		forbidden bool
		want      error
		requests  int
	}{
		"a healthy store":  {requests: 1},
		"two lost calls":   {fault: arbitertest.Stall, times: 2, requests: 3},
		"one failed call":  {fault: arbitertest.Fail, times: 1, requests: 2},
		"all calls fail":   {fault: arbitertest.Fail, times: 9, want: arbiter.ErrUnavailable, requests: readAttempts},
		"a refusal counts": {forbidden: true, want: arbiter.ErrForbidden, requests: 1},
	} {
		store := arbitertest.NewMemory()
		store.Put([]byte("the record"))
		client := store.Client()
		client.Forbid(c.forbidden)
		overdue := time.Hour
		if c.times > 0 {
			client.Inject(arbitertest.Read, c.fault, c.times)
		}
		if c.fault == arbitertest.Stall {
			overdue = time.Millisecond
		}
		got := readHedged(lab.Context(t), client, overdue)
		if arbiter.Class(got.err) != c.want || c.want == nil && string(got.value) != "the record" {
			t.Errorf("%s: %q, %v", name, got.value, got.err)
		}
		if n := client.Requests(arbitertest.Read); n != c.requests {
			t.Errorf("%s: %d requests, want %d", name, n, c.requests)
		}
	}
}

// stateFileSpy is a register that reads, at each swap, what is in the state file by then.
type stateFileSpy struct {
	dataDir string
	own     failover.Own
	err     error
}

func (n *stateFileSpy) Read(context.Context) ([]byte, arbiter.Version, error) {
	return nil, arbiter.Absent, nil
}

func (n *stateFileSpy) CompareAndSwap(context.Context, arbiter.Version, []byte) error {
	state, err := statefile.Copy(n.dataDir)
	n.own, n.err = state.OwnClaim(), err
	return nil
}

// A claim is in the state file before its swap is sent: who is killed in between knows its nonce.
// If it cannot be written nothing is sent.
func TestClaimIsNotedBeforeItsSwap(t *testing.T) {
	data := t.TempDir()
	mem, _, err := statefile.Load(data)
	if err != nil {
		t.Fatal(err)
	}
	reg := &stateFileSpy{dataDir: data}
	a := &Agent{executor: executor{config: inForce(Config{DataDir: data, Arbiter: reg, Logger: zap.NewNop()}), log: zap.NewNop(), stateFile: mem, hooks: noHooks{}}}
	rec := failover.Claim(failover.Create("record", 7, failover.Stamp{Nonce: "n0", Now: 1}),
		failover.Data{Member: 9, Name: "a", Cluster: 7, Term: 2, Last: arbiter.Position{Index: 5, Term: 2}}, "a test", failover.Stamp{Nonce: "n1", Now: 2})
	own := failover.Own{RecordID: "record", Generation: 2, Nonces: [4]string{"n1"}}
	e := failover.Event{}
	if err := a.swap(t.Context(), failover.Action{Kind: failover.Swap, Claim: true, Own: own, Record: rec}, &e); err != nil || e.Outcome != failover.Done {
		t.Fatalf("%v, %v", e.Outcome, err)
	}
	if reg.err != nil || reg.own.Generation != 2 || reg.own.Nonces != own.Nonces {
		t.Errorf("when the swap was sent the file had %+v (%v)", reg.own, reg.err)
	}
	reg.err = errors.New("no swap was sent")
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	if err := a.swap(t.Context(), failover.Action{Kind: failover.Swap, Claim: true, Record: rec}, &e); err == nil || e.Outcome != failover.Failed || e.Why != failover.DataUnwritable {
		t.Errorf("a claim that cannot be noted: %v, %v, %v", e.Outcome, e.Why, err)
	}
	if reg.err == nil || reg.err.Error() != "no swap was sent" {
		t.Error("a claim that could not be noted was sent")
	}
}
