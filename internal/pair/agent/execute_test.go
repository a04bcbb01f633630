package agent

import (
	"net"
	"testing"
	"time"

	"go.uber.org/zap"

	"twok/internal/pair/failover"
	"twok/testing/lab"
)

// A write of the token that ran out of time gets more at the next attempt, within a bound.
func TestSlowWriteGetsLonger(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	cfg := Config{ClientURL: "http://" + silent.Addr().String()}
	a := &Agent{executor: executor{config: inForce(cfg), log: zap.NewNop(), hooks: noHooks{}}}
	act, call := failover.Action{Kind: failover.WriteToken}, memberTimeout
	if err := a.perform(lab.Context(t), act, &failover.Event{}); err == nil {
		t.Error("a silent etcd has taken the token")
	}
	if got := a.writeTimeouts.timeout(act.Kind, call); got < 2*call {
		t.Errorf("after a write that ran out of time the deadline is %s", got)
	}
	a.writeTimeouts.observe(act.Kind, time.Now().Add(-time.Hour))
	if got := a.writeTimeouts.timeout(act.Kind, call); got != 4*call {
		t.Errorf("the deadline has grown to %s", got)
	}
	a.writeTimeouts.observe(act.Kind, time.Now())
	if got := a.writeTimeouts.timeout(act.Kind, time.Minute); got != time.Minute {
		t.Errorf("after a quick write the deadline is %s", got)
	}
}
