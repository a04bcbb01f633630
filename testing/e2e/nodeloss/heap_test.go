package nodeloss

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"testing"

	"twok/internal/clock"
	"twok/internal/kube"
	"twok/testing/lab"
)

// The spec and the status of a pod with a sidecar, as a chart and a kubelet write them.
const (
	usualContainer = `image: "registry.example/team/application:1.24.3",
 args: [--config=/etc/app/config.yaml, --log-format=json], ports: [{containerPort: 8080}],
 env: [{name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}},
  {name: DATABASE_URL, valueFrom: {secretKeyRef: {name: database, key: url}}},
  {name: LOG_LEVEL, value: info}, {name: REGION, value: north}, {name: WORKERS, value: "8"}],
 resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}},
 readinessProbe: {httpGet: {path: /ready, port: 8080}},
 livenessProbe: {httpGet: {path: /live, port: 8080}},
 securityContext: {runAsNonRoot: true, capabilities: {drop: [ALL]}},
 volumeMounts: [{name: config, mountPath: /etc/app}, {name: tmp, mountPath: /tmp}]`
	usualSpec = `containers: [{name: main, ` + usualContainer + `},
 {name: side, ` + usualContainer + `}],
 volumes: [{name: config, configMap: {name: config}}, {name: tmp, emptyDir: {}}]`
	usualMeta = `labels: {app.kubernetes.io/name: application, app.kubernetes.io/instance: production,
  app.kubernetes.io/version: 1.24.3, app.kubernetes.io/managed-by: Helm, team: north},
 annotations: {prometheus.io/scrape: "true", checksum/config: ` + digest + `}`
	usualState = `ready: true, image: application, imageID: "application@sha256:` + digest + `",
 containerID: "containerd://` + digest + `", state: {running: {startedAt: "2026-01-01T00:00:00Z"}}`
	digest = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
)

// fill adds a node with 100 pods and ten Deployments, which the scenario does not mirror.
func (s *scenario) fill(node string) error {
	const pods = "/api/v1/namespaces/twok/pods"
	err := s.try(http.MethodPost, kube.NodesPath, "metadata: {name: "+node+"}")
	for i := 0; i < 100 && err == nil; i++ {
		name := fmt.Sprint(node, "-", i)
		err = errors.Join(s.try(http.MethodPost, pods, fmt.Sprintf(
			"{metadata: {name: %s, %s}, spec: {nodeName: %s, %s}}", name, usualMeta, node, usualSpec)),
			s.try(http.MethodPatch, pods+"/"+name+"/status", fmt.Sprintf(
				"status: {phase: Running, %s, containerStatuses: [{name: main, %s}, {name: side, %[2]s}]}",
				readyCondition("True"), usualState)))
		if i%10 == 0 && err == nil {
			err = s.try(http.MethodPost, "/apis/apps/v1/namespaces/default/deployments", fmt.Sprintf(
				`{metadata: {name: %[1]s}, spec: {replicas: 0, selector: {matchLabels: {app: %[1]s}},
 template: {metadata: {labels: {app: %[1]s}}, spec: {%s}}}}`, name, usualSpec))
		}
	}
	return err
}

// heap returns in MB what the last collection has kept, and that with the garbage since.
func heap() (live, all float64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(samples)
	return float64(samples[0].Value.Uint64()) / 1e6, float64(samples[1].Value.Uint64()) / 1e6
}

// BenchmarkHeap loses a node with 100 of 5,000 pods, until those are evicted. The figures are of
// this whole process, so they include the proxy and the kubelets.
func BenchmarkHeap(b *testing.B) {
	s := newScenario(b)
	s.seesAll = true
	var filling sync.WaitGroup
	for i := range 49 {
		filling.Go(func() {
			if err := s.fill(fmt.Sprint("$ID-filled-", i)); err != nil {
				b.Error(err)
			}
		})
	}
	filling.Wait()
	s.deploy(app{name: "web", replicas: 100})
	s.start()
	debug.SetGCPercent(100)
	runtime.GC()
	atRest, _ := heap()
	var mostLive, most float64
	s.a.cut()
	// The evictions take three reads of all pods, with pauses that grow with the machine's load.
	ctx, cancel := context.WithTimeout(b.Context(), 5*lab.WaitTimeout)
	defer cancel()
	for len(s.answered(http.StatusOK, "delete", "web")) < 100 && clock.Sleep(ctx, pollInterval) {
		live, all := heap()
		mostLive = max(mostLive, live)
		most = max(most, all)
	}
	s.must(ctx.Err())
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(atRest, "MB-at-rest")
	b.ReportMetric(mostLive, "MB-live-peak")
	b.ReportMetric(most, "MB-heap-peak")
}
