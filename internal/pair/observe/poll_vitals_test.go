package observe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
)

// slowArbiter answers no read in time.
type slowArbiter struct{}

func (slowArbiter) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	<-ctx.Done()
	return nil, arbiter.Version{}, ctx.Err()
}

// In an outage beside a member that answers, late calls to the arbiter show a bad network only if
// the link to that member loses packets too.
func TestLateCallsAloneDoNotImpair(t *testing.T) {
	for _, linkLoses := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig(t, silentEtcd{})
			cfg.Arbiter = slowArbiter{}
			p := NewPoller(cfg, &statefile.File{}, notBlank)
			p.obs.Etcd = failover.EtcdNoLeader
			p.obs.Voters.Count = 2
			p.OnUsualRead(time.Millisecond)
			p.vitals.link.Answered(time.Now(), time.Millisecond, cfg.stall(), false)
			p.vitals.link.Answered(time.Now(), 300*time.Millisecond, cfg.stall(), linkLoses)
			for range 10 {
				p.other.lastContact = time.Now()
				p.mu.Lock()
				p.testCalls(t.Context(), time.Now())
				p.mu.Unlock()
				p.other.probes.Wait()
			}
			if o, _ := p.TakeObservation(); o.Impaired != linkLoses {
				t.Errorf("the link loses packets: %t, and impaired is %t", linkLoses, o.Impaired)
			}
		})
	}
}

// slowReads is an etcd whose linearizable reads take so long.
type slowReads struct {
	silentClient
	took time.Duration
}

func (c slowReads) MemberList(ctx context.Context,
	_ ...clientv3.OpOption) (*clientv3.MemberListResponse, error) {
	select {
	case <-time.After(c.took):
		return &clientv3.MemberListResponse{}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// A read of two seconds is a stall, unless the link delays every packet by one.
func TestQueueIsNoStall(t *testing.T) {
	for delay, want := range map[time.Duration]bool{time.Millisecond: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig(t, silentEtcd{})
			cfg.Local = slowReads{took: 2 * time.Second}
			p := NewPoller(cfg, &statefile.File{}, notBlank)
			defer p.other.probes.Wait()
			p.obs.Etcd = failover.EtcdHasLeader
			p.obs.Voters.Count = 2
			p.other.lastContact = time.Now()
			p.vitals.link.Answered(time.Now(), delay, cfg.stall(), false)
			p.vitals.link.Answered(time.Now(), delay, cfg.stall(), false)
			stalled := false
			for range 200 {
				p.mu.Lock()
				p.testQuorum(t.Context())
				stalled = stalled || p.stalled(time.Now())
				p.mu.Unlock()
				time.Sleep(50 * time.Millisecond)
			}
			if stalled != want {
				t.Errorf("with a delay of %v stalled is %t", delay, stalled)
			}
		})
	}
}
