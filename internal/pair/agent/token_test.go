package agent

import (
	"testing"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/testing/lab"
)

// A sample of an etcd that has ended fails without waiting for its deadline, because the next site
// action waits for the sample.
func TestSampleOfEndedEtcd(t *testing.T) {
	c, err := new(etcdapi.Dialer).Client("http://127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	a, ctx := &Agent{poller: &poller{local: c}}, lab.Context(t)
	var e failover.Event
	if err := a.sample(ctx, &e); err == nil || e.Outcome != failover.Failed || ctx.Err() != nil {
		t.Errorf("outcome %v, error %v; the context: %v", e.Outcome, err, ctx.Err())
	}
}
