package observe

import (
	"fmt"
	"testing"
	"time"

	"twok/internal/pair/failover"
)

// A busy etcd can make one read look damaged. Data that allow a claim are rarely read again.
func TestWhichRehearsalCounts(t *testing.T) {
	var r rehearser
	damaged := failover.Data{Problem: failover.DataUnreadable}
	var got []bool
	for _, d := range []failover.Data{damaged, {}, damaged, damaged, damaged} {
		got = append(got, r.learn(d, d.Problem, time.Second))
		if d.Problem == failover.None && time.Until(r.due) < 999*time.Second {
			t.Errorf("a read of a second is repeated after %v", time.Until(r.due))
		}
	}
	if want := "[false true false false true]"; fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}
