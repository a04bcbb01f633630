package agent

import (
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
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
