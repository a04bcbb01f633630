package nodeloss

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"twok/internal/kube"
	"twok/internal/kubeadm/check"
	"twok/internal/kubeadm/facts"
	"twok/testing/lab"
)

// deployMany adds so many Deployments with one replica on a, and returns their names.
func (s *scenario) deployMany(count int) (names []string) {
	for _, m := range s.machines {
		s.patch(m.path()+"/status", "status: {capacity: {pods: 1000}, allocatable: {pods: 1000}}")
	}
	for i := range count {
		names = append(names, fmt.Sprint("web", i))
		s.deploy(app{name: names[i]})
	}
	return names
}

func (s *scenario) cpuSeconds() float64 {
	usage, err := lab.UsageOf(os.Getpid())
	s.must(err)
	return usage.CPU.Seconds()
}

// BenchmarkDeployments times twok check, and then loses a node for 40 s. The CPU time is that of
// this whole process, so it includes the proxy and the kubelets.
func BenchmarkDeployments(b *testing.B) {
	for _, count := range []int{50, 500} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			s := newScenario(b)
			s.isUnpaced = true
			s.settings.FenceCommand = ""
			names := s.deployMany(count)
			s.start()
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(s.timeCheck().Seconds(), "s-check")

			began, cpu, rounds := time.Now(), s.cpuSeconds(), s.rounds.Load()
			connections := s.b.watcher.connections.Load()
			s.a.cut()
			s.until("each pod has a stand-in",
				func() bool { return len(s.answered(http.StatusOK, "stand-in", ".*")) >= count })
			b.ReportMetric(time.Since(began).Seconds(), "s-stand-ins")
			s.awaitMoved(names...)
			time.Sleep(40*time.Second - time.Since(began))
			b.ReportMetric((s.cpuSeconds()-cpu)/time.Since(began).Seconds(), "cores")
			b.ReportMetric(float64(s.rounds.Load()-rounds), "rounds")
			b.ReportMetric(float64(s.b.watcher.connections.Load()-connections), "connections")
		})
	}
}

// timeCheck makes the dry runs itself, because no watcher here has a port that names its account.
func (s *scenario) timeCheck() time.Duration {
	began := time.Now()
	_, err := check.RunRemote(s.Context(),
		check.RemoteOptions{Kubeconfig: kubeconfig, Port: int(s.port)}, io.Discard)
	s.must(err)
	took := time.Since(began)
	survey, api := s.survey()
	began = time.Now()
	survey.TryStandIns(s.Context(), api)
	if len(survey.Rejected) > 0 {
		s.Errorf("%d dry runs have failed", len(survey.Rejected))
	}
	return took + time.Since(began)
}

// survey also returns a client with the watcher's account.
func (s *scenario) survey() (*facts.Survey, facts.API) {
	way := s.b.newProxy(s.admin)
	defer way.server.Close()
	admin := facts.API{Client: new(way.client(""))}
	defer admin.Close()
	survey, err := facts.ReadSurvey(s.Context(), admin)
	s.must(err)
	return survey, facts.API{Client: new(s.b.watcher.client(s.token))}
}

// One at a time, the dry runs of a few hundred Deployments would outlast the check's patience.
func TestDryRunsOverlap(t *testing.T) {
	s := newScenario(t)
	s.deployMany(3)
	s.reject("try", "web1")
	lift := s.delay("try", ".*")
	s.start()
	survey, api := s.survey()
	var trying sync.WaitGroup
	trying.Go(func() { survey.TryStandIns(s.Context(), api) })
	s.until("all dry runs are under way", func() bool { return len(s.answered(0, "try", ".*")) == 3 })
	lift()
	trying.Wait()
	if len(survey.Rejected) != 1 || survey.Rejected[kube.NameOf(s.first["web1"])] == nil {
		t.Errorf("rejected: %v, want only web1", survey.Rejected)
	}
}
