package placement

import (
	"context"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"twok/internal/kube"
)

// Catalog has the objects that say what a pod is. The keys are NAMESPACE/NAME, or the name alone.
type Catalog struct {
	Workloads  map[types.UID]Workload
	Namespaces map[string]*corev1.Namespace
	Claims     map[string]*corev1.PersistentVolumeClaim
	Volumes    map[string]*corev1.PersistentVolume
	Services   map[string]*corev1.Service
	Webhooks   []Webhook
	Drivers    map[string]*storagev1.CSIDriver
}

// Workload is what counts of a ReplicaSet, a Deployment, a StatefulSet or a DaemonSet. A cluster
// has ten ReplicaSets for each Deployment, so their templates are not kept.
type Workload struct {
	Owner      metav1.OwnerReference // the zero value: it has none
	ByOperator bool                  // a label says that an operator manages it

	NamesNode bool // its template does

	Recreate, NoSurge bool   // the strategy of a Deployment
	Policy            Policy // in the template of a Deployment
	Updating          bool   // a DaemonSet has pods of an older template

	// Of a ReplicaSet. A Deployment has the first.
	Replicas, MinReadySeconds int

	// Of a StatefulSet.
	Ordered  bool   // it creates a pod only while those before it are ready
	Revision string // of the pods that it would create
}

// Webhook is an admission webhook that runs in the cluster.
type Webhook struct {
	Name    string
	Service string   // NAMESPACE/NAME
	Ignored bool     // its failurePolicy is Ignore
	Groups  []string // the API groups of its rules
}

func workloadOf(o metav1.Object, template *corev1.PodSpec) Workload {
	return Workload{Owner: ownerOf(o), ByOperator: namesOperator(o),
		NamesNode: template.NodeName != ""}
}

// ownerOf prefers the controller. Some operators own their objects without being that.
func ownerOf(o metav1.Object) metav1.OwnerReference {
	if controller := metav1.GetControllerOfNoCopy(o); controller != nil {
		return *controller
	}
	if owners := o.GetOwnerReferences(); len(owners) > 0 {
		return owners[0]
	}
	return metav1.OwnerReference{}
}

func namesOperator(o metav1.Object) bool {
	return strings.Contains(strings.ToLower(o.GetLabels()[managedByLabel]), "operator")
}

func (c *Catalog) addReplicaSet(s *appsv1.ReplicaSet) {
	w := workloadOf(s, &s.Spec.Template.Spec)
	w.Replicas = int(ptr.Deref(s.Spec.Replicas, 1))
	w.MinReadySeconds = int(s.Spec.MinReadySeconds)
	c.Workloads[s.UID] = w
}

func (c *Catalog) addDeployment(d *appsv1.Deployment) {
	w := workloadOf(d, &d.Spec.Template.Spec)
	w.Replicas = int(ptr.Deref(d.Spec.Replicas, 1))
	w.Policy = Policy(d.Spec.Template.Labels[PolicyLabel])
	w.Recreate = d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType
	if update := d.Spec.Strategy.RollingUpdate; update != nil && update.MaxSurge != nil {
		w.NoSurge = strings.Trim(update.MaxSurge.String(), "0%") == ""
	}
	c.Workloads[d.UID] = w
}

func (c *Catalog) addStatefulSet(s *appsv1.StatefulSet) {
	w := workloadOf(s, &s.Spec.Template.Spec)
	w.Ordered = s.Spec.PodManagementPolicy != appsv1.ParallelPodManagement
	w.Revision = s.Status.UpdateRevision
	c.Workloads[s.UID] = w
}

func (c *Catalog) addDaemonSet(s *appsv1.DaemonSet) {
	w := workloadOf(s, &s.Spec.Template.Spec)
	w.Updating = s.Spec.UpdateStrategy.Type != appsv1.OnDeleteDaemonSetStrategyType &&
		s.Status.UpdatedNumberScheduled < s.Status.DesiredNumberScheduled
	c.Workloads[s.UID] = w
}

// addWebhooks takes mutating ones too, which have the same fields.
func (c *Catalog) addWebhooks(config *admissionv1.ValidatingWebhookConfiguration) {
	for _, w := range config.Webhooks {
		var groups []string
		for _, rule := range w.Rules {
			groups = append(groups, rule.APIGroups...)
		}
		slices.Sort(groups)
		if s := w.ClientConfig.Service; s != nil {
			c.Webhooks = append(c.Webhooks, Webhook{Name: w.Name, Service: s.Namespace + "/" + s.Name,
				Groups:  slices.Compact(groups),
				Ignored: ptr.Deref(w.FailurePolicy, admissionv1.Fail) == admissionv1.Ignore})
		}
	}
}

type read func(context.Context, *kube.Client) error

func each[T metav1.Object](path string, take func(T)) read {
	return func(ctx context.Context, api *kube.Client) error { return kube.Each(ctx, api, path, take) }
}

func byName[T metav1.Object](path string, all *map[string]T) read {
	*all = map[string]T{}
	return each(path, func(o T) {
		o.SetAnnotations(nil) // kubectl keeps a copy of the object there
		(*all)[kube.NameOf(o)] = o
	})
}

// ReadCatalog returns all of the catalog, or nothing.
func ReadCatalog(ctx context.Context, api *kube.Client) (*Catalog, error) {
	const apps, admission = "/apis/apps/v1/", "/apis/admissionregistration.k8s.io/v1/"
	c := &Catalog{Workloads: map[types.UID]Workload{}}
	for _, read := range []read{
		each(apps+"replicasets", c.addReplicaSet),
		each(apps+"deployments", c.addDeployment),
		each(apps+"statefulsets", c.addStatefulSet),
		each(apps+"daemonsets", c.addDaemonSet),
		byName("/api/v1/namespaces", &c.Namespaces),
		byName("/api/v1/persistentvolumeclaims", &c.Claims),
		byName("/api/v1/persistentvolumes", &c.Volumes),
		byName("/apis/storage.k8s.io/v1/csidrivers", &c.Drivers),
		byName("/api/v1/services", &c.Services),
		each(admission+"validatingwebhookconfigurations", c.addWebhooks),
		each(admission+"mutatingwebhookconfigurations", c.addWebhooks),
	} {
		if err := read(ctx, api); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// ReadPods returns all active pods, with only what they mean to other pods: their labels, their
// readiness, their disks, and what they take of their nodes.
func ReadPods(ctx context.Context, api *kube.Client) (pods []*corev1.Pod, err error) {
	err = kube.Each(ctx, api, kube.ActivePodsPath, func(p *corev1.Pod) {
		ready, _ := kube.PodReady(p)
		p.Annotations = nil
		if !hasDisk(p) {
			p.Spec.Volumes = nil
		}
		p.Spec = corev1.PodSpec{NodeName: p.Spec.NodeName, Priority: p.Spec.Priority,
			Volumes: p.Spec.Volumes,
			Containers: []corev1.Container{{Ports: hostPorts(p),
				Resources: corev1.ResourceRequirements{Requests: requests(p)}}}}
		p.Status = corev1.PodStatus{Phase: p.Status.Phase, Conditions: []corev1.PodCondition{ready},
			ContainerStatuses: []corev1.ContainerStatus{{ContainerID: containerOf(p)}}}
		pods = append(pods, p)
	})
	return pods, err
}
