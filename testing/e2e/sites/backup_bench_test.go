package sites

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/pair/backup"
	"twok/internal/pair/backup/objects"
	"twok/testing/lab"
)

// survivor is member a of a pair on loopback, which leads alone. Its agent can be restarted.
type survivor struct {
	*lab.Pair
	b     *testing.B
	store string
}

func startSurvivor(b *testing.B) survivor {
	p := lab.NewPair(b, "3.7", func(c *lab.Config) {
		c.Mode, c.CutArbiter, c.Twok = lab.External, false, cmp.Or(os.Getenv("TWOK_BENCH_PROGRAM"), lab.Twok(b))
		c.EtcdFlags = []string{"--quota-backend-bytes", "8000000000"}
		c.AgentFlags = nil
	})
	must(b, p.Start(p.WaitContext()))
	p.WaitForWhole()
	must(b, p.Site("b").Kill())
	s := survivor{p, b, b.TempDir()}
	s.await(func(h lab.Health) bool { return h.Role == "alone" })
	return s
}

func (s survivor) await(ok func(lab.Health) bool) {
	for range 6000 {
		if h, err := s.Site("a").Health(s.b.Context()); err == nil && ok(h) {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	s.b.Fatal("the agent has not got there")
}

// backUpTo restarts the agent, and returns when the copy is up to date. An empty URL is none.
func (s survivor) backUpTo(url string) {
	s.Site("a").StopAgent()
	s.Site("a").AgentFlags("--backup", url, "--backup-rate", "0", "--backup-keep", "1")
	must(s.b, s.Site("a").StartAgent())
	s.await(func(h lab.Health) bool { return h.Role == "alone" && (url == "" || h.Backup.CopiesLog) })
}

// timed runs a command, and returns its seconds.
func (s survivor) timed(argv ...string) float64 {
	must(s.b, exec.Command("sync").Run()) // so that no command pays for the writes of the last one
	begin := time.Now()
	if out, err := exec.CommandContext(s.b.Context(), argv[0], argv[1:]...).CombinedOutput(); err != nil {
		s.b.Fatalf("%q: %v: %s", argv, err, out)
	}
	return time.Since(begin).Seconds()
}

// randomValue is like a Secret that is encrypted at rest.
func randomValue(random *rand.ChaCha8, _ int) []byte {
	value := make([]byte, 1000)
	_, _ = random.Read(value) // it cannot fail
	return value
}

// podValue is a Pod in the API server's encoding, whose names, IDs and digests are random.
func podValue(random *rand.ChaCha8, i int) []byte {
	hex := func(words int) (text string) {
		for range words {
			text += fmt.Sprintf("%016x", random.Uint64())
		}
		return text
	}
	app := fmt.Sprint("app-", random.Uint64()%2000)
	at := metav1.Unix(1_800_000_000+int64(random.Uint64()%1e7), 0)
	pod := corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: app + "-" + hex(1), Namespace: fmt.Sprint("namespace-", i%500), UID: types.UID(hex(2)),
			CreationTimestamp: at, Labels: map[string]string{"app.kubernetes.io/name": app, "pod-template-hash": hex(1)},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: app, UID: types.UID(hex(2))}}},
		Spec: corev1.PodSpec{NodeName: fmt.Sprint("node-", random.Uint64()%100), RestartPolicy: "Always", DNSPolicy: "ClusterFirst",
			SchedulerName: "default-scheduler", Containers: []corev1.Container{{Name: app, Image: "registry.example/" + app + ":1",
				TerminationMessagePath: "/dev/termination-log", VolumeMounts: []corev1.VolumeMount{{Name: "kube-api-access-" + hex(1)[:5],
					MountPath: "/var/run/secrets/kubernetes.io/serviceaccount"}}}}},
		Status: corev1.PodStatus{Phase: "Running", StartTime: &at, ContainerStatuses: []corev1.ContainerStatus{{Name: app,
			ImageID: "registry.example/" + app + "@sha256:" + hex(4), ContainerID: "containerd://" + hex(4)}}},
	}
	for _, condition := range []corev1.PodConditionType{"PodScheduled", "Initialized", "ContainersReady", "Ready"} {
		pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{Type: condition, Status: "True", LastTransitionTime: at})
	}
	value, _ := pod.Marshal() // it cannot fail
	return value
}

// A snapshot and a restore beside etcdctl and etcdutl. All read and write the same local disk.
func BenchmarkBackupSnapshot(b *testing.B) {
	etcdctl, err := lab.Etcdctl(b.Context(), "3.7", os.Stderr)
	must(b, err)
	etcdutl, err := lab.Etcdutl(b.Context(), "3.7", os.Stderr)
	must(b, err)
	for name, value := range map[string]func(*rand.ChaCha8, int) []byte{"pods": podValue, "random": randomValue} {
		for _, keys := range []int{lab.KubernetesKeys, lab.GrownKeys} {
			b.Run(fmt.Sprint(name, "-", keys), func(b *testing.B) {
				s, random, f := startSurvivor(b), rand.NewChaCha8([32]byte{}), figures{}
				for batch := range keys / 100 {
					var ops []clientv3.Op
					for i := batch * 100; i < batch*100+100; i++ {
						key := fmt.Sprintf("/registry/pods/namespace-%03d/%016x", i%500, random.Uint64())
						ops = append(ops, clientv3.OpPut(key, string(value(random, i))))
					}
					_, err := s.Client("a").Txn(b.Context()).Then(ops...).Commit()
					must(b, err)
				}
				s.backUpTo(s.store)
				site, twok := s.Site("a"), s.Config.Twok
				for b.Loop() {
					dir := b.TempDir()
					file := filepath.Join(dir, "snapshot.db")
					f.add("etcdctl-save-s", s.timed(etcdctl, "--endpoints", site.ClientURL, "snapshot", "save", file))
					f.add("twok-save-s", s.timed(twok, "backup", "now", "--data-dir", site.DataDir))
					f.add("etcdutl-restore-s", s.timed(etcdutl, "snapshot", "restore", file, "--data-dir", dir+"/etcdutl",
						"--bump-revision", "1000000000", "--mark-compacted"))
					f.add("twok-restore-s", s.timed(twok, "restore", "--yes", "--backup", s.store, "--data-dir", dir+"/twok",
						"--backup-key-file", filepath.Join(site.DataDir, backup.KeyFile), "--name", "default",
						"--peer-url", "http://localhost:2380", "--without-log"))
					saved, err := backup.Repository{Store: objects.Dir(s.store)}.List(b.Context(), backup.Snapshots)
					must(b, err)
					info, err := os.Stat(file)
					must(b, err)
					f.add("etcdctl-MB", float64(info.Size())/1e6)
					f.add("twok-MB", float64(saved[0].Size)/1e6)
					must(b, os.RemoveAll(dir))
				}
				agent, err := procfs.NewProc(site.AgentPID())
				must(b, err)
				memory, err := agent.NewStatus()
				must(b, err)
				f.add("agent-peak-MB", float64(memory.VmHWM)/1e6)
				f.report(b)
			})
		}
	}
}

// The survivor's write latency with and without the copy, in turns of ten seconds. The copy goes to
// twok's server, which shares the processors and the disk.
func BenchmarkBackupLatency(b *testing.B) {
	for _, load := range []struct {
		name    string
		clients int
		pause   time.Duration
	}{{"500-a-second", 5, 10 * time.Millisecond}, {"saturated", 16, 0}} {
		b.Run(load.name, func(b *testing.B) {
			s, f := startSurvivor(b), figures{}
			for b.Loop() {
				for _, turn := range []struct{ name, url string }{{"without", ""}, {"with", s.Site("a").Arbiter()}} {
					s.backUpTo(turn.url)
					time.Sleep(3 * time.Second) // a new agent makes its checks
					all := s.write(load.clients, load.pause)
					f.add(turn.name+"-p50-ms", all[len(all)/2].Seconds()*1e3)
					f.add(turn.name+"-p99-ms", all[len(all)*99/100].Seconds()*1e3)
					f.add(turn.name+"-writes/s", float64(len(all))/10)
				}
			}
			f.report(b)
		})
	}
}

// write returns the sorted latencies of ten seconds.
func (s survivor) write(clients int, pause time.Duration) []time.Duration {
	each := make([][]time.Duration, clients)
	client, end := s.Client("a"), time.Now().Add(10*time.Second)
	var g sync.WaitGroup
	for n := range clients {
		g.Go(func() {
			random := rand.NewChaCha8([32]byte{byte(n)})
			for i := 0; time.Now().Before(end); i++ {
				value := string(podValue(random, i))
				begin := time.Now()
				if _, err := client.Put(s.b.Context(), fmt.Sprint("/load/", n, "/", i), value); err != nil {
					s.b.Error(err)
					return
				}
				each[n] = append(each[n], time.Since(begin))
				time.Sleep(pause - time.Since(begin))
			}
		})
	}
	g.Wait()
	return slices.Sorted(slices.Values(slices.Concat(each...)))
}
