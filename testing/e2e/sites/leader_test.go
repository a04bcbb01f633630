package sites

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/leader"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
	"twok/testing/lab/placed"
)

// slow is network.Alone for the long tests of twok leader.
func slow(t *testing.T) bool {
	if os.Getenv("TWOK_LEADER") == "" {
		t.Skip("make check STEP=test-leader-full runs this")
	}
	return network.Alone(t)
}

func startLed(t *testing.T, o cluster.Options) *placed.Rig {
	t.Helper()
	r := placed.Start(t, o)
	r.AwaitLinks()
	r.Lead("a")
	return r
}

func wantTransfers(t *testing.T, r *placed.Rig, n int) {
	t.Helper()
	lab.Until(t, "the leadership is transferred", func() bool { return r.Transfers() >= n })
	if got := r.Transfers(); got != n {
		t.Errorf("%d transfers, want %d", got, n)
	}
}

// With mutual TLS and authentication by certificate: a partition is observed and shown, the mode is
// changed in a file, the leadership is transferred, and it returns to the preferred member after the heal.
func TestLeaderPartition(t *testing.T) {
	r := placed.Start(t, cluster.Options{Members: 3, TLS: true, Auth: true})
	r.AwaitLinks()
	r.Lead("a")
	settings := t.TempDir()
	r.Must(lab.Replace(filepath.Join(settings, "mode"), []byte("observe\n")))
	r.Launch("a", "--weight", "10", "--return-after", "2s")
	r.Launch("b")
	r.Launch("c", "--weight", "-1", "--config-dir", settings)
	r.AwaitAllFollow()
	w, atB := r.Load(), r.Write("b", r.Site("b").ClientURL)
	r.Must(r.Partition("a", "b"))
	r.AwaitReason("c", leader.ModeObserve)
	r.AwaitReason("b", leader.Leaderless)
	tls := r.TLS()
	out, err := r.Output(t.Context(), "c", r.Program, "status", "--endpoints", r.Site("c").ClientURL,
		"--client-cert", tls.AgentCert, "--client-key", tls.AgentKey, "--client-ca", tls.CA)
	t.Log(out)
	if err == nil || !strings.HasPrefix(out, "a leads. No leader at b,") {
		t.Errorf("twok status: %v", err)
	}
	wantTransfers(t, r, 0)

	r.Must(lab.Replace(filepath.Join(settings, "mode"), []byte("enforce\n")))
	r.AwaitReason("c", leader.Leading)
	r.WaitForWrite(atB)
	r.AwaitReason("a", leader.MemberUnreached)
	wantTransfers(t, r, 1)
	const series = `twok_leader_moves_total{reason="cut-off",result="moved"} 1`
	if metrics, err := r.Get(t.Context(), "c", "/metrics"); err != nil || !strings.Contains(metrics, series) {
		t.Errorf("%v: %s", err, metrics)
	}

	r.Must(r.HealAll())
	r.AwaitReason("a", leader.Leading)
	wantTransfers(t, r, 2)
	for _, w := range []*lab.Writer{w, atB} {
		w.Stop()
	}
	r.Audit(w)
	r.Audit(atB)
	r.StopAll()
}

// The process starts during the partition, so the cut-off member can give it no token.
func TestLeaderPassword(t *testing.T) {
	t.Parallel()
	for minor, tokens := range map[string]string{"3.5": "simple", "3.6": "jwt", "3.7": "simple"} {
		t.Run(minor, func(t *testing.T) {
			if !slow(t) {
				return
			}
			r := startLed(t, cluster.Options{Members: 3, Minor: minor, TLS: true, Auth: true, Tokens: tokens})
			root, err := r.Site("a").Client()
			r.Must(err)
			defer root.Close()
			_, err = root.UserAdd(lab.Context(t), "twok", "a password")
			r.Must(err)
			file := filepath.Join(t.TempDir(), "password")
			// This certificate names no user.
			login := []string{"--client-cert", r.TLS().Cert, "--client-key", r.TLS().Key,
				"--user", "twok", "--password-file", file, "--timeout", "2s"}
			check := func(password, want string) {
				t.Helper()
				r.Must(lab.Replace(file, []byte(password)))
				out, err := r.Output(t.Context(), "c", r.Command("c", append(login, "--check")...)...)
				if (err == nil) != (want == "") || !strings.Contains(out, want) {
					t.Errorf("want %q: %v: %s", want, err, out)
				}
			}
			check("another one", "authentication failed")
			check("a password", "permission denied")
			_, err = root.UserGrantRole(lab.Context(t), "twok", "root")
			r.Must(err)
			check("\ufeffa password\r\n", "")

			w := r.Write("b", r.Site("b").ClientURL)
			r.Must(r.Partition("a", "b"))
			r.Launch("b", login...)
			r.AwaitReason("b", leader.Leaderless)
			r.Launch("c", login...)
			r.AwaitReason("c", leader.Leading)
			r.WaitForWrite(w)
			r.AwaitReason("b", leader.MemberUnreached)
			wantTransfers(t, r, 1)
			if r.CountInLog("a password") > 0 {
				t.Error("the log has the password")
			}
		})
	}
}

// A learner joins, is promoted, and replaces c, while the processes run.
func TestLeaderMembershipChanges(t *testing.T) {
	if !slow(t) {
		return
	}
	r := startLed(t, cluster.Options{Members: 3, Sites: []string{"d"}})
	r.LaunchAll()
	atA, err := r.Site("a").Client()
	r.Must(err)
	defer atA.Close()
	d := lab.Member{Program: r.Site("a").EtcdArgs()[0], Name: "d", DataDir: t.TempDir(), Joins: true,
		ClientURL: "http://" + r.Host("d") + ":2379", PeerURL: "http://" + r.Host("d") + ":2380"}
	d.Initial = []lab.Member{d}
	for _, site := range r.Members() {
		d.Initial = append(d.Initial, lab.Member{Name: site, PeerURL: r.Site(site).PeerURL})
	}
	id := lab.AddMember(t, atA, d.PeerURL, true)
	r.Must(r.WaitServing(lab.Context(t))) // d asks any of them for the member list
	_, err = r.Run("d", "etcd", nil, d.Command()...)
	r.Must(err)
	defer func() { r.Must(r.Processes().Kill("d")) }()
	r.Launch("d", "--client-url", d.ClientURL, "--peer-url", d.PeerURL)
	r.AwaitReason("d", leader.Learner)
	w := r.Write("b", r.Site("b").ClientURL)
	r.Must(r.Partition("a", "b"))
	r.AwaitReason("c", leader.Leading)
	r.WaitForWrite(w)

	r.Must(r.HealAll())
	r.AwaitAllFollow()
	r.Lead("a")
	lab.PromoteMember(t, atA, id)
	lab.RemoveMember(t, atA, r.ID("c"))
	r.AwaitReason("d", leader.AllFollow)
	r.Must(r.Partition("a", "b"))
	r.AwaitReason("d", leader.Leading)
	r.WaitForWrite(w)
	wantTransfers(t, r, 2)
}

// The key is written once for each weight, and again after damage. At rest etcd logs nothing.
func TestLeaderAtRest(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		if !slow(t) {
			return
		}
		r := startLed(t, cluster.Options{Members: 3, Minor: minor, TLS: true, Auth: true})
		cl, err := r.Site("a").Client()
		r.Must(err)
		defer cl.Close()
		_, err = cl.Put(lab.Context(t), leader.WeightsKey, "no JSON")
		r.Must(err)
		r.Launch("a", "--weight", "2")
		r.Launch("b", "--weight", "1")
		r.Launch("c")
		var key *clientv3.GetResponse
		read := func(ctx context.Context) (err error) {
			key, err = cl.Get(ctx, leader.WeightsKey)
			return err
		}
		lab.Until(t, "both weights are written", func() bool {
			lab.Eventually(t, "read the key", read)
			return strings.Count(string(key.Kvs[0].Value), ":") == 3
		})
		time.Sleep(8 * time.Second) // etcd settles its versions
		before := r.EtcdLogs()
		time.Sleep(22 * time.Second)
		for site, log := range r.EtcdLogs() {
			if news := strings.TrimPrefix(log, before[site]); news != "" {
				t.Errorf("%s has logged %s", site, news)
			}
		}
		lab.Eventually(t, "read the key", read)
		if key.Kvs[0].Version != 3 || r.Transfers() > 0 {
			t.Errorf("%v, %d transfers", key.Kvs[0], r.Transfers())
		}
	})
}
