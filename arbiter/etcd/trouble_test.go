package etcd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

// refused insists on a class and on words of the error.
func refused(t *testing.T, what string, err error, class error, words ...string) {
	t.Helper()
	if err == nil || arbiter.Class(err) != class {
		t.Errorf("%s: %v, want %v", what, err, class)
		return
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%s: %q does not say %q", what, err, w)
		}
	}
}

// Three members: one is killed in the middle of a storm, and in the next round
// another one; the storm goes on meanwhile. No acknowledged swap is lost and no refused
// one appears.
func TestMemberKilledUnderStorm(t *testing.T) {
	lab.Long(t)
	nodes := start(t, "3.7", 3)
	cfg := Config{Endpoints: endpoints(nodes...), Key: "k"}
	var clients []arbiter.Register
	for range 6 {
		clients = append(clients, open(t, cfg))
	}
	var storm arbitertest.Storm
	for round, x := range nodes[:2] {
		before := 0
		err := storm.Run(lab.Context(t), clients, func(n int) bool {
			if n >= 30 && before == 0 {
				before = n
				x.Kill()
			}
			return n >= 90
		})
		if err != nil {
			t.Fatalf("round %d, %d swaps before the kill: %v", round, before, err)
		}
		x.Start()
		x.Serving()
		for _, x := range nodes {
			value, _, err := open(t, Config{Endpoints: endpoints(x), Key: "k"}).Read(t.Context())
			if err == nil {
				err = storm.Check(value)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Logf("%d acknowledged swaps, %d unknown", storm.Acked(), storm.Doubt())
}

// Endpoints that cannot serve cost a call nothing but time: a learner, a member
// that hangs, one that is gone. Without a majority nothing is applied.
func TestEndpointsInTrouble(t *testing.T) {
	lab.Long(t)
	nodes := start(t, "3.7", 3, "--strict-reconfig-check=false")
	a, b, d := nodes[0], nodes[1], nodes[2]
	b.Kill()
	frozen := b.Start()
	b.Serving()
	gone := lab.FreeAddress(t)
	learner := lab.NewNode(t, "3.7")
	learner.Name, learner.Joins = "learner", true
	learner.Initial = append(slices.Clone(a.Initial), learner.Member)
	added := must[*clientv3.MemberAddResponse](t)(a.Client().MemberAddAsLearner(t.Context(), []string{learner.PeerURL}))
	learner.Start()

	only := open(t, Config{Endpoints: endpoints(learner), Key: "k"})
	lab.Until(t, "the learner answers a read", func() bool {
		_, _, err := only.Read(t.Context())
		if err == nil {
			t.Fatal("a learner answered a read with a value")
		}
		if !strings.Contains(err.Error(), "learner") {
			return false
		}
		refused(t, "read at a learner", err, arbiter.ErrUnavailable, "list only voting members")
		return true
	})
	refused(t, "swap at a learner", only.CompareAndSwap(t.Context(), arbiter.Absent, []byte("x")), arbiter.ErrUnavailable, "learner")

	lab.Freeze(t, frozen.PID())
	cfg := Config{Endpoints: append(append(endpoints(learner), gone), endpoints(b, a, d)...), Key: "k", Timeout: 5 * time.Second}
	r := open(t, cfg)
	lab.Eventually(t, "a swap beside a frozen member", func(context.Context) error { // b may have been the leader
		err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("one"))
		if arbiter.Class(err) == arbiter.ErrConflict {
			return nil
		}
		return err
	})
	value, v, err := r.Read(t.Context())
	if err != nil || string(value) != "one" {
		t.Fatalf("%q %v", value, err)
	}
	must[*clientv3.MemberRemoveResponse](t)(a.Client().MemberRemove(lab.Context(t), added.Member.ID))

	d.Kill() // b still hangs: a is alone
	lab.Until(t, "a swap says that there is no leader", func() bool {
		err := r.CompareAndSwap(t.Context(), v, []byte("two"))
		if c := arbiter.Class(err); c != arbiter.ErrUnavailable && c != arbiter.ErrUnknown {
			t.Fatalf("swap without a majority: %v", err)
		}
		if !strings.Contains(err.Error(), "no leader") {
			return false
		}
		refused(t, "swap without a leader", err, arbiter.ErrUnavailable, "quorum")
		return true
	})
	if _, _, err := r.Read(t.Context()); arbiter.Class(err) != arbiter.ErrUnavailable {
		t.Errorf("read without a majority: %v", err)
	}
	d.Start()
	frozen.Signal(syscall.SIGCONT)
	d.Serving()
	b.Serving()
	// An unknown swap from above may have been applied since. Nothing else was.
	if value, _, err = r.Read(t.Context()); err != nil || string(value) != "one" && string(value) != "two" {
		t.Errorf("at the end: %q %v", value, err)
	}
}

// Endpoints of two clusters are two arbiters (F11's worst case: a typo).
func TestTwoClusters(t *testing.T) {
	lab.Long(t)
	one, two := start(t, "3.7", 1)[0], start(t, "3.5", 1)[0]
	r := open(t, Config{Endpoints: endpoints(one, two), Key: "k"})
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("x")); err != nil {
		t.Fatal(err)
	}
	_, v, err := r.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	first, err := r.ClusterID(t.Context())
	status := must[*clientv3.StatusResponse](t)(one.Client().Status(t.Context(), one.ClientURL))
	if err != nil || first != status.Header.ClusterId {
		t.Errorf("cluster ID %x, %v; want %x", first, err, status.Header.ClusterId)
	}
	// A tag of the first cluster is not even sent to the second.
	r2 := open(t, Config{Endpoints: endpoints(two), Key: "k"})
	if _, _, err := r2.Read(t.Context()); err != nil {
		t.Fatal(err)
	}
	refused(t, "swap with a tag of another cluster", r2.CompareAndSwap(t.Context(), v, []byte("y")), arbiter.ErrConflict, "is from another cluster")
	one.Kill()
	refused(t, "swap at the second cluster", r.CompareAndSwap(t.Context(), v, []byte("y")), arbiter.ErrConflict, "another cluster")
	_, _, err = r.Read(t.Context())
	refused(t, "read at the second cluster", err, arbiter.ErrMisconfigured, "both answered")
	refused(t, "create at the second cluster", r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("y")), arbiter.ErrUnknown, "another cluster")
	one.Start()
	one.Serving()
	_, _, err = r.Read(t.Context())
	refused(t, "the first cluster is back", err, arbiter.ErrMisconfigured, "both answered")
}

func TestStoreInTrouble(t *testing.T) {
	lab.Long(t)
	node := start(t, "3.7", 1)[0]
	cl := node.Client()
	ctx := t.Context()
	r := open(t, Config{Endpoints: endpoints(node), Key: "k"})
	if err := r.CompareAndSwap(ctx, arbiter.Absent, []byte("one")); err != nil {
		t.Fatal(err)
	}
	_, v, err := r.Read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for alarm, class := range map[pb.AlarmType]string{pb.AlarmType_NOSPACE: "database space exceeded", pb.AlarmType_CORRUPT: "corrupt"} {
		id := must[*clientv3.StatusResponse](t)(cl.Status(ctx, node.ClientURL)).Header.MemberId
		server := pb.NewMaintenanceClient(cl.ActiveConnection())
		if _, err := server.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: alarm}); err != nil {
			t.Fatal(err)
		}
		refused(t, alarm.String(), r.CompareAndSwap(ctx, v, []byte("two")), arbiter.ErrUnavailable, class)
		must[*clientv3.AlarmResponse](t)(cl.AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: id, Alarm: alarm}))
		if value, now, err := r.Read(ctx); err != nil || string(value) != "one" || now != v {
			t.Errorf("after %v: %q %v %v", alarm, value, now, err)
		}
	}
	// ABA: the key is removed and made again with the same value.
	must[*clientv3.DeleteResponse](t)(cl.Delete(ctx, "k"))
	refused(t, "swap of a removed key", r.CompareAndSwap(ctx, v, []byte("two")), arbiter.ErrConflict)
	if err := r.CompareAndSwap(ctx, arbiter.Absent, []byte("one")); err != nil {
		t.Fatal(err)
	}
	refused(t, "swap from before the removal", r.CompareAndSwap(ctx, v, []byte("two")), arbiter.ErrConflict)
	// A stray tool's lease.
	lease := must[*clientv3.LeaseGrantResponse](t)(cl.Grant(ctx, 600))
	put := must[*clientv3.PutResponse](t)(cl.Put(ctx, "k", "leased", clientv3.WithLease(lease.ID)))
	_, _, err = r.Read(ctx)
	refused(t, "a leased key", err, arbiter.ErrMisconfigured, "lease", fmt.Sprintf("%x", lease.ID))
	if err := r.CompareAndSwap(ctx, at(put.Header.ClusterId, put.Header.Revision), []byte("kept")); err != nil {
		t.Errorf("a write detaches the lease: %v", err)
	}
	must[*clientv3.LeaseRevokeResponse](t)(cl.Revoke(ctx, lease.ID))
	if value, _, err := r.Read(ctx); err != nil || string(value) != "kept" {
		t.Errorf("after the lease ended: %q %v", value, err)
	}
	must[*clientv3.PutResponse](t)(cl.Put(ctx, "k", strings.Repeat("x", MaxValue+1)))
	_, _, err = r.Read(ctx)
	refused(t, "too large", err, arbiter.ErrMisconfigured, "another program")
}

// A hundred pairs share one etcd and do not notice each other.
func TestHundredPairs(t *testing.T) {
	lab.Long(t)
	node := start(t, "3.7", 1)[0]
	var wg sync.WaitGroup
	for i := range 100 {
		r := open(t, Config{Endpoints: endpoints(node), Key: fmt.Sprintf("pair/%d", i)})
		wg.Go(func() {
			prev := arbiter.Absent
			for g := range 5 {
				want := fmt.Sprintf("pair %d, %d", i, g)
				if err := r.CompareAndSwap(context.Background(), prev, []byte(want)); err != nil {
					t.Errorf("pair %d: %v", i, err)
					return
				}
				value, v, err := r.Read(context.Background())
				if err != nil || string(value) != want {
					t.Errorf("pair %d: %q %v", i, value, err)
					return
				}
				prev = v
			}
		})
	}
	wg.Wait()
}
