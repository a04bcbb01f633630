package placed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/leader"
	"twok/testing/lab"
	"twok/testing/lab/network"
)

// Row is a fault while a leads. The member that it may cut off is b.
type Row struct {
	Name    string
	Leaders string        // the sites of which one has to take the leadership; empty: nobody may
	Watch   time.Duration // for which b is seen to stay cut off under plain etcd; zero: 6 s
	cut     func(*Rig) error
}

func ab(r *Rig) error { return r.Partition("a", "b") }

func drop(rules ...network.Rule) func(*Rig) error {
	return func(r *Rig) error { return r.Cluster.Cut(rules...) }
}

// Rows are those for three members, or for five.
func Rows(members int) []Row {
	if members == 5 {
		return []Row{
			{"five-a-b", "cde", 0, ab},
			{"five-a-b-and-c-d", "e", 0, func(r *Rig) error { return errors.Join(ab(r), r.Partition("c", "d")) }},
			{"five-a-b-and-d-down", "ce", 0, func(r *Rig) error { return errors.Join(r.Site("d").Kill(), ab(r)) }},
		}
	}
	return []Row{
		{"both-ways", "c", 0, ab},
		{"a-to-b", "c", 0, drop(network.Rule{From: "a", To: "b", Kind: network.All})},
		{"b-to-a", "c", 0, drop(network.Rule{From: "b", To: "a", Kind: network.All})},
		{"nospace", "c", 0, func(r *Rig) error { return errors.Join(r.alarm(pb.AlarmRequest_ACTIVATE), ab(r)) }},
		{"after-election", "c", 0, ab},
		{"large-packets", "c", 14 * time.Second, drop(network.Both("a", "b", network.Large)...)},
		{"restarted", "c", 20 * time.Second, func(r *Rig) error {
			return errors.Join(ab(r), r.Site("b").KillEtcd(), r.Site("b").StartEtcd())
		}},
		{"new-connections", "", 0, drop(network.Both("a", "b", network.NewConns)...)},
		{"b-c", "", 0, func(r *Rig) error { return r.Partition("b", "c") }},
		{"site-down", "", 0, func(r *Rig) error { return r.Site("b").Kill() }},
		{"everything", "", 0, func(r *Rig) error { return errors.Join(r.Isolate("a"), r.Isolate("b")) }},
	}
}

func (r *Rig) alarm(action pb.AlarmRequest_AlarmAction) error {
	cl, err := r.Site("c").Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	_, err = pb.NewMaintenanceClient(cl.ActiveConnection()).Alarm(lab.Context(r.t),
		&pb.AlarmRequest{Action: action, MemberID: r.ID("c"), Alarm: pb.AlarmType_NOSPACE})
	return err
}

// Outcome is what clients have seen of one row.
type Outcome struct {
	// Gap is the longest time without a write at b, counted from the cut at the earliest.
	Gap time.Duration
	// Serves says that b took writes in the end. Otherwise Gap is as long as it was watched.
	Serves bool
	// Failed writes of forty a second at the other members.
	Failed, Acked int64
	Transfers     int
}

// Load starts about forty writes a second of 2 kB, at all members but b.
func (r *Rig) Load() *lab.Writer {
	cfg := lab.WriterConfig{Clients: 4, Pause: 100 * time.Millisecond, Deadline: 2 * time.Second, Size: 2000}
	for _, site := range []string{"a", "c"} {
		cfg.Endpoints = append(cfg.Endpoints, r.Site(site).ClientURL)
	}
	return r.write(cfg)
}

func (r *Rig) write(cfg lab.WriterConfig) *lab.Writer {
	r.t.Helper()
	var err error
	r.writers++
	cfg.Prefix = fmt.Sprintf("/placed%d/", r.writers)
	cfg.TLS, err = r.TLS().Client()
	r.Must(err)
	w, err := lab.StartWriter(cfg)
	r.Must(err)
	r.t.Cleanup(w.Stop)
	r.WaitForWrite(w)
	return w
}

// acks are the times of b's writes.
type acks struct {
	mu    sync.Mutex
	times []time.Time
}

func (a *acks) add(string, int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.times = append(a.times, time.Now())
}

func (a *acks) outcome(cut time.Time) (o Outcome) {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := cut
	for _, at := range a.times {
		if at.After(cut) {
			o.Gap = max(o.Gap, at.Sub(last))
			last = at
		}
	}
	o.Gap = max(o.Gap, time.Since(last))
	o.Serves = time.Since(last) < 2*time.Second
	return o
}

// Play makes a row's fault, heals it, and audits the writes. Without twok it is plain etcd. Each
// row has new processes, so the hold is that of a first cut.
func (r *Rig) Play(row Row, twok bool) Outcome {
	t := r.t
	t.Helper()
	r.AwaitLinks()
	if row.Name == "after-election" {
		r.Lead("b")
	} else {
		r.Lead("a")
	}
	if twok {
		r.LaunchAll()
	}
	var atB acks
	probe := lab.WriterConfig{Endpoints: []string{r.Site("b").ClientURL}, Clients: 3,
		Pause: 200 * time.Millisecond, Deadline: 300 * time.Millisecond, OnAck: atB.add}
	if row.Name == "nospace" { // the alarm leaves no other write
		probe.Put = func(ctx context.Context, cl *clientv3.Client, key, _ string) (int64, error) {
			_, err := cl.Delete(ctx, key)
			return 0, err
		}
	}
	load, writer := r.Load(), r.write(probe)
	time.Sleep(rand.N(500 * time.Millisecond)) // so that the cut is not in step with the polls
	if row.Name == "after-election" {
		r.Lead("a")
	}
	transfers, failed := r.Transfers(), load.Unknown()
	cut := time.Now()
	r.Must(row.cut(r))
	if twok && row.Leaders != "" {
		lab.Until(t, row.Name+": the leadership is transferred", func() bool { return r.Transfers() > transfers })
		r.WaitForWrite(writer)
		time.Sleep(2500 * time.Millisecond) // for a second transfer, and for writes that hang
		r.Until(row.Leaders[:1], "one of "+row.Leaders+" leads", func(st leader.Status) bool {
			return st.Leader != "" && strings.Contains(row.Leaders, st.Leader)
		})
	} else {
		time.Sleep(max(row.Watch, 6*time.Second))
	}
	o := atB.outcome(cut)
	o.Transfers = r.Transfers() - transfers
	o.Failed = load.Unknown() - failed
	helped := twok && row.Leaders != ""
	serves := helped || slices.Contains([]string{"new-connections", "b-c"}, row.Name)
	if o.Serves != serves || helped && o.Transfers != 1 || !helped && o.Transfers != 0 {
		t.Errorf("%s, twok %t: %+v", row.Name, twok, o)
	}
	load.Stop()
	writer.Stop()
	r.StopAll()
	r.Must(r.HealAll())
	for _, site := range r.Members() {
		r.Must(r.Site(site).Start())
	}
	if row.Name == "nospace" {
		r.Must(r.alarm(pb.AlarmRequest_DEACTIVATE))
		o.Failed = 0 // the alarm has refused them all
	} else {
		o.Acked = r.Audit(writer).Acked
	}
	o.Acked += r.Audit(load).Acked
	return o
}
