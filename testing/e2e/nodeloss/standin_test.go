package nodeloss

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

const wholeNode = "resources: {requests: {cpu: 1}}"

// N3 and N4, without a fence command.
func TestReplacement(t *testing.T) {
	s := newScenario(t)
	s.settings.FenceCommand = ""
	s.create("/apis/scheduling.k8s.io/v1/priorityclasses", "{metadata: {name: $ID}, value: 1000}")
	s.create(admission+"validatingwebhookconfigurations", `
metadata: {name: $ID}
webhooks: [{name: without.any.rules, failurePolicy: Ignore, sideEffects: None,
  admissionReviewVersions: [v1], clientConfig: {service: {namespace: $ID, name: hook}}}]`)
	s.deploy(app{name: "web", replicas: 3}, db, bare, hostPath, operated, crashing,
		app{name: "once", workload: "strategy: {rollingUpdate: {maxSurge: 0}}"},
		app{name: "image", image: onlyOnA},
		app{name: "last", kind: "StatefulSet", service: "last"},
		app{name: "hook", kind: "StatefulSet", service: "hook"},
		app{name: "filler", kind: "Pod", home: "b", container: wholeNode},
		app{name: "important", container: wholeNode, spec: "priorityClassName: $ID"},
		app{name: "apart", affinity: "podAntiAffinity: " +
			"{requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: host, " +
			"labelSelector: {matchExpressions: " +
			"[{key: app, operator: In, values: [apart, anchor]}]}}]}"},
		app{name: "spread", spec: "topologySpreadConstraints: [{topologyKey: host, maxSkew: 1, " +
			"whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: spread}}}]"})
	s.forbid("stand-in", "db|bare|hostpath|operated|once")
	s.forbid("mark", "operated|last")
	s.forbid("fence|taint|mark-node|out-of-service|"+deletions, ".*")
	lift := s.forbid("remove", "web")
	s.start()
	s.patch(apps+"deployments/spread", "spec: {replicas: 2}")
	s.awaitMoved("spread")
	s.loseSite()
	s.awaitEndpoint("web", false)
	s.awaitEndpoint("hook", false)
	s.await("stand-in", "crashing", "image", "apart", "important")
	s.until("all replicas serve on b", func() bool {
		return len(s.serving("web", "b")) == 3 && len(s.serving("spread", "b")) == 2
	})

	// The node has rebooted, and its pods are not ready yet.
	s.a.holdsReports.Store(true)
	rebooted := time.Now()
	s.a.boot()
	s.await("remove", "apart", "important")
	s.awaitRounds(2)
	lift()
	s.a.holdsReports.Store(false)
	s.awaitTidy()
	// A stand-in that does not serve goes without waiting for the old pod, but not at once. Load can
	// only make this time longer.
	for _, w := range s.answered(http.StatusOK, "remove", "crashing|image") {
		if after := w.began.Sub(rebooted); after < 10*time.Second {
			t.Errorf("%s only %v after the reboot", w, after)
		}
	}
	s.checkKept("spread")
	s.awaitAsBefore("web", "db", "bare", "hostpath", "operated", "once", "last", "crashing", "image",
		"apart", "important", "filler")
}

// Kubernetes evicts the old pods. A budget counts the stand-in until then.
func TestEviction(t *testing.T) {
	const budgets = "/apis/policy/v1/namespaces/$ID/poddisruptionbudgets"
	s := newScenario(t)
	s.deploy(web, app{name: "port", container: "ports: [{containerPort: 80, hostPort: 80}]"})
	s.create(budgets,
		"{metadata: {name: web}, spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}}")
	var budget mirror[*policyv1.PodDisruptionBudget]
	s.running.Go(func() { budget.follow(t.Context(), s.api, s.expand(budgets+"?")) })
	s.forbid("remove", "port") // the scheduler does that
	lift := s.forbid("remove", "web")
	s.start()
	s.loseSite()
	s.awaitMoved("web", "port")
	s.awaitEndpoint("web", false)
	s.awaitRounds(1)
	s.until("the budget has one healthy pod of one", func() bool {
		st := budget.get("web").Status
		return st.ExpectedPods == 1 && st.CurrentHealthy == 1 && st.DisruptionsAllowed == 1
	})
	s.patch(s.a.path(), "spec: {taints: [{key: five-minutes-later, effect: NoExecute}]}")
	s.until("web serves twice on b", func() bool { return len(s.serving("web", "b")) == 2 })
	lift()
	s.until("no pod stands in",
		func() bool { return !slices.ContainsFunc(s.pods.all(), placement.IsStandIn) })
	s.awaitMoved("web", "port")
}

func TestSidecar(t *testing.T) {
	s := newScenario(t)
	var isDown, called atomic.Bool
	injector := s.serve(nil, func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if json.NewDecoder(r.Body).Decode(&review) != nil || isDown.Load() {
			panic(http.ErrAbortHandler)
		}
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true,
			PatchType: new(admissionv1.PatchTypeJSONPatch),
			Patch:     []byte(`[{"op":"add","path":"/spec/containers/-","value":{"name":"mesh","image":"m"}}]`)}
		w.Header().Set("Content-Type", "application/json")
		called.Store(json.NewEncoder(w).Encode(review) == nil)
	})
	t.Cleanup(injector.Close)
	s.create(admission+"mutatingwebhookconfigurations", fmt.Sprintf(`
metadata: {name: $ID}
webhooks:
- name: inject.mesh.test
  failurePolicy: Ignore
  sideEffects: None
  admissionReviewVersions: [v1]
  clientConfig: {url: %q, caBundle: %s}
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $ID}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]`,
		injector.URL, caBundle()))
	s.until("the injector is called", func() bool { return s.tryPod() == nil && called.Load() })
	s.deploy(web)
	lift := s.forbid("stand-in", "web")
	s.start()
	isDown.Store(true)
	s.loseSite()
	s.until("twok tries again", func() bool { return len(s.answered(http.StatusOK, "try", "web")) > 1 })

	lift()
	isDown.Store(false)
	s.awaitMoved("web")
	if got := s.serving("web", "b")[0].Spec.Containers; len(got) != 2 {
		t.Errorf("the stand-in has %d containers", len(got))
	}
	s.a.heal()
	s.awaitTidy()
	s.awaitAsBefore("web")
}

// The worker still answers the probes when the scheduler chooses it.
func TestStandInOnADeadWorker(t *testing.T) {
	s := newScenario(t, "w")
	w := s.machines["w"]
	s.deploy(web)
	s.start()
	w.cutOff.Store(true)
	s.reject("suspect", "w") // so that it gets no verdict
	s.patch(s.b.path(), "spec: {unschedulable: true}")
	s.a.cut()
	isOnWorker := func(p *corev1.Pod) bool { return p.Spec.NodeName == w.nodeName() }
	s.until("a stand-in is on w", func() bool { return slices.ContainsFunc(s.pods.all(), isOnWorker) })
	s.patch(s.b.path(), "spec: {unschedulable: false}")
	w.cut()
	s.awaitMoved("web")
	s.checkKept("web")
}

func (s *scenario) tryPod() error {
	return s.try(http.MethodPost, core+"pods?dryRun=All", app{name: "trial", home: "a"}.template())
}

// fillQuota takes the number of pods that there are.
func (s *scenario) fillQuota(pods int) {
	s.create(core+"resourcequotas", fmt.Sprintf("{metadata: {name: q}, spec: {hard: {pods: %d}}}", pods))
	s.until("the quota holds", func() bool {
		err := s.tryPod()
		return err != nil && strings.Contains(err.Error(), "exceeded quota")
	})
}

// With proof, such a pod is deleted. Its successor has its quota and its priority.
func TestNoRoomForAStandIn(t *testing.T) {
	s := newScenario(t)
	s.create("/apis/scheduling.k8s.io/v1/priorityclasses", "{metadata: {name: $ID}, value: 1000}")
	s.deploy(db, web, app{name: "quota"},
		app{name: "filler", kind: "Pod", home: "b", container: wholeNode},
		app{name: "important", container: wholeNode, spec: "priorityClassName: $ID"})
	s.forbid(deletions, "web")
	lift := s.reject("try", "quota")
	s.start()
	s.loseSite()
	s.await("stand-in", "web", "important")
	s.fillQuota(8)
	lift()
	s.checkKept("filler")
	allowDeletions := s.forbid(deletions, ".*")
	admitTaint := s.delay("taint", "a")
	s.a.fence.exits(0)
	s.until("the taint is under way", func() bool { return len(s.answered(0, "taint", "a")) > 0 })
	s.awaitRounds(4)
	allowDeletions()
	admitTaint()
	s.await("delete", "db", "important", "quota")
	s.awaitMoved("db", "important", "quota")
}

// Without the label, a lost pod only leaves its Service, even if its node is fenced for another one.
func TestWithoutConsent(t *testing.T) {
	s := newScenario(t)
	s.patch("/api/v1/namespaces/$ID", "metadata: {labels: {twok/failover: null}}")
	s.deploy(web, db, app{name: "asks", labels: "twok/failover: stand-in"})
	s.forbid("try|stand-in|"+deletions, "web")
	s.start()
	s.loseSite()
	s.awaitEndpoint("web", false)
	s.awaitMoved("asks")
	s.a.fence.exits(0)
	s.awaitMoved("db")
	s.a.boot()
	s.awaitTidy()
	s.awaitAsBefore("web")
}

// The controller manager may have been on the lost node. It ignores a ReplicaSet that is being deleted.
func TestScaledDownWithoutAController(t *testing.T) {
	s := newScenario(t)
	s.deploy(web)
	s.forbid("try|stand-in", "web")
	s.start()
	set := apps + "replicasets/" + placement.ParentOf(s.first["web"]).Name
	s.patch(set, "metadata: {finalizers: [example.com/kept]}")
	s.must(s.try(http.MethodDelete, set, ""))
	s.patch(apps+"deployments/web", "spec: {replicas: 0}")
	s.patch(set, "spec: {replicas: 0}")
	s.loseSite()
	s.awaitEndpoint("web", false)
	s.awaitRounds(8)
	s.checkKept("web")
}

// A tag may have moved since the old pod started, and an owner may think again.
func TestImageAndRefusal(t *testing.T) {
	const digest = "@sha256:0000000000000000000000000000000000000000000000000000000000000001"
	s := newScenario(t)
	s.deploy(web, app{name: "template"})
	s.start()
	s.patch(kube.PodPath(s.first["web"])+"/status",
		"status: {containerStatuses: [{name: main, imageID: docker.io/library/app"+digest+"}]}")
	s.loseSite()
	s.awaitMoved("web", "template")
	if got := s.serving("web", "b")[0].Spec.Containers[0].Image; got != "app"+digest {
		t.Errorf("the stand-in runs %s", got)
	}
	s.patch(apps+"deployments/template",
		"spec: {paused: true, template: {metadata: {labels: {twok/failover: never}}}}")
	s.await("remove", "template")
	s.patch("/api/v1/namespaces/$ID", "metadata: {labels: {twok/failover: never}}")
	s.await("remove", "web")
}

// The node may have the only current replica of a volume.
func TestCSIDriver(t *testing.T) {
	const drivers = "/apis/storage.k8s.io/v1/csidrivers"
	s := newScenario(t)
	s.create(drivers, "metadata: {name: $ID}")
	s.deploy(app{name: "inline", spec: "volumes: [{name: v, csi: {driver: $ID}}]"})
	s.forbid("stand-in", "inline")
	lift := s.forbid("fence", "a")
	s.start()
	s.a.fence.exits(0)
	s.loseSite()
	s.awaitRefusal(s.a, "fence", "csi-driver")
	lift()
	s.patch(drivers+"/$ID", "metadata: {labels: {twok/fence: safe}}")
	s.awaitMoved("inline")
}

// People change their Deployments before Kubernetes has noticed the loss, so the new pods go to the
// lost node too.
func TestChangesDuringALoss(t *testing.T) {
	s := newScenario(t)
	names := []string{"mended", "stuck", "deleted", "zero"}
	for _, name := range names {
		s.deploy(app{name: name, image: crashesOnB})
	}
	s.forbid(deletions, ".*")
	s.start()
	s.loseSite()
	s.await("stand-in", names...)
	for name, image := range map[string]string{"mended": "next", "stuck": broken} {
		s.patch(apps+"deployments/"+name,
			"spec: {template: {spec: {containers: [{name: main, image: "+image+"}]}}}")
	}
	s.patch(apps+"deployments/zero", "spec: {replicas: 0}")
	s.must(s.try(http.MethodDelete, apps+"deployments/deleted", ""))
	s.awaitMoved("mended")
	s.await("remove", "zero")

	s.a.heal()
	s.awaitTidy()
	for name, want := range map[string]int{"mended": 1, "stuck": 2, "deleted": 0, "zero": 0} {
		s.until(fmt.Sprint(name, " has ", want, " pods"),
			func() bool { return len(s.podsOf(name)) == want })
	}
	s.checkKept("stuck")
	s.awaitEndpoint("stuck", true)
}
