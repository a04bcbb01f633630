package sites

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"twok/internal/leader"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/placed"
)

func TestLeaderRows(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		for _, members := range []int{3, 5} {
			t.Run(fmt.Sprint(members), func(t *testing.T) {
				if !slow(t) {
					return
				}
				r := startLed(t, cluster.Options{Members: members, Minor: minor})
				for _, row := range placed.Rows(members) {
					t.Logf("%s: %+v", row.Name, r.Play(row, true))
				}
			})
		}
	})
}

// The preferred leader's link flaps. The leadership leaves it once, and stays away.
func TestLeaderFlapping(t *testing.T) {
	t.Parallel()
	for _, seconds := range []time.Duration{1, 3, 10, 60} {
		period := seconds * time.Second
		t.Run(fmt.Sprintf("%ds", seconds), func(t *testing.T) {
			if !slow(t) {
				return
			}
			r := startLed(t, cluster.Options{Members: 3})
			r.Launch("a", "--weight", "1")
			r.Launch("b")
			r.Launch("c")
			r.AwaitAllFollow()
			w, cuts := r.Load(), 0
			for end := time.Now().Add(max(50*time.Second, 9*period/4)); time.Now().Before(end); cuts++ {
				r.Must(r.Partition("a", "b"))
				time.Sleep(min(period, time.Until(end)))
				r.Must(r.HealAll())
				time.Sleep(min(period, time.Until(end)))
			}
			w.Stop()
			r.Audit(w)
			t.Logf("%d cuts, %d transfers", cuts, r.Transfers())
			if r.Transfers() > 1 || seconds >= 10 && r.Transfers() == 0 {
				t.Fail()
			}
		})
	}
}

// Whoever leads loses its link to b for three seconds. The hold outgrows that.
func TestLeaderCutFollowsTheLeader(t *testing.T) {
	if !slow(t) {
		return
	}
	r := startLed(t, cluster.Options{Members: 3})
	r.LaunchAll()
	w := r.Load()
	for range 8 {
		r.AwaitLinks()
		r.Must(r.Partition(r.LeaderSite(), "b"))
		time.Sleep(3 * time.Second)
		r.Must(r.HealAll())
		time.Sleep(3 * time.Second)
	}
	w.Stop()
	r.Audit(w)
	// b may stay without a leader for some seconds after a heal, so a hold of 4 s can still pass.
	t.Logf("8 cuts, %d transfers", r.Transfers())
	if r.Transfers() > 4 {
		t.Fail()
	}
}

func TestLeaderRestartsAndSlowDisk(t *testing.T) {
	if !slow(t) {
		return
	}
	r := startLed(t, cluster.Options{Members: 3})
	r.LaunchAll()
	w := r.Load()
	for _, site := range []string{"b", "c", "a"} {
		for _, end := range []func() error{r.Site(site).KillEtcd, r.Site(site).StopEtcd} {
			r.Must(end())
			time.Sleep(time.Second)
			r.Must(r.Site(site).StartEtcd())
			r.Must(r.WaitServing(lab.Context(t)))
			r.AwaitAllFollow()
		}
	}
	wantTransfers(t, r, 0)

	r.Lead("a")
	disk := func(delay, lasts time.Duration) {
		pid, err := r.Site("b").EtcdPID()
		r.Must(err)
		tracer, err := r.Run("b", "strace", nil, "strace", "-f", "-qq", "-o", os.DevNull, "-p", fmt.Sprint(pid),
			"-e", "trace=fdatasync", "-e", fmt.Sprint("inject=fdatasync:delay_enter=", delay.Microseconds()))
		r.Must(err)
		time.Sleep(lasts)
		tracer.End(syscall.SIGKILL, lab.WaitTimeout)
		r.Must(r.WaitServing(lab.Context(t)))
		r.AwaitAllFollow()
	}
	disk(1500*time.Millisecond, 20*time.Second)
	if log := r.EtcdLogs()["b"]; !strings.Contains(log, "slow fdatasync") {
		t.Error("the disk was not slow")
	}
	wantTransfers(t, r, 0)
	disk(time.Minute, 30*time.Second)
	t.Logf("a disk that hangs: %d transfers", r.Transfers())
	if r.Transfers() > 1 {
		t.Fail()
	}
	w.Stop()
	r.Audit(w)
}

// Twelve busy loops for each processor starve everything, and each member freezes in turn.
func TestLeaderBusyMachine(t *testing.T) {
	if !slow(t) {
		return
	}
	r := startLed(t, cluster.Options{Members: 3})
	r.LaunchAll()
	w := r.Load()
	for range 12 * runtime.NumCPU() {
		_, err := r.Run("arbiter", "busy", nil, "sh", "-c", "while :; do :; done")
		r.Must(err)
	}
	for _, site := range []string{"b", "c", "a"} {
		time.Sleep(3 * time.Second)
		r.Must(r.Site(site).SignalEtcd(syscall.SIGSTOP))
		time.Sleep(2500 * time.Millisecond)
		r.Must(r.Site(site).SignalEtcd(syscall.SIGCONT))
	}
	r.Must(r.Processes().Kill("arbiter"))
	r.AwaitAllFollow()
	w.Stop()
	r.Audit(w)
	wantTransfers(t, r, 0)
}

// Things happen between the decision and the call.
func TestLeaderInterruptedMove(t *testing.T) {
	if !slow(t) {
		return
	}
	r := startLed(t, cluster.Options{Members: 3})
	w, atB := r.Load(), r.Write("b", r.Site("b").ClientURL)
	cut := func(action string, flags ...string) {
		r.StopAll()
		r.Must(r.HealAll())
		r.AwaitLinks()
		r.Lead("a")
		r.Env = []string{"TWOK_FAILPOINTS=leader/move=" + action}
		r.Launch("c", flags...)
		r.AwaitReason("c", leader.AllFollow)
		r.Must(r.Partition("a", "b"))
	}
	paused := func(flags ...string) (resume func()) {
		file := filepath.Join(t.TempDir(), "go")
		cut("pause:"+file+"@1", flags...)
		lab.Until(t, "c has decided", func() bool { _, err := os.Stat(file + ".reached"); return err == nil })
		return func() { r.Must(os.WriteFile(file, nil, 0o600)) }
	}

	// The link heals. The transfer is needless by then, and harmless.
	resume := paused("--timeout", "5s")
	r.Must(r.HealAll())
	resume()
	wantTransfers(t, r, 1)
	r.WaitForWrite(atB)

	// The process is frozen until long after the heal, and does not act on what it saw.
	resume = paused()
	r.Must(r.HealAll())
	time.Sleep(3 * time.Second)
	r.WaitForWrite(atB)
	resume()
	r.AwaitReason("c", leader.AllFollow)
	wantTransfers(t, r, 1)
	if r.LeaderSite() != "a" {
		t.Error("the leadership was transferred")
	}

	// It is killed. The next one begins anew.
	cut("kill")
	r.Running["c"].Wait()
	r.WaitForWrite(w)
	r.Env = nil
	r.Launch("c")
	wantTransfers(t, r, 2)
	r.WaitForWrite(atB)
	r.Must(r.HealAll())
	w.Stop()
	atB.Stop()
	r.Audit(w)
	r.Audit(atB)
}
