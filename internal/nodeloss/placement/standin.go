package placement

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
)

const (
	// StandInLabel has the UID of the pod that a stand-in stands in for.
	StandInLabel = "twok/stand-in-for"
	// StandInClass is a PriorityClass that preempts no pod, and that any other pod preempts.
	StandInClass = "twok-stand-in"

	setAnnotation    = "twok/replica-set"
	avoidsAnnotation = "twok/avoids"
	bootAnnotation   = "twok/old-boot"
	statusAnnotation = "twok/old-status"
)

// Origin says why a stand-in exists.
type Origin struct {
	Pod, Set types.UID
	Avoids   []string // nodes; the first is that of Pod
	// Boot is that of the lost node, and Status the StatusMark that Pod had from it.
	Boot, Status string
}

// StatusMark changes at the latest when a kubelet reports the pod after a reboot.
func StatusMark(p *corev1.Pod) string {
	ready, _ := kube.PodReady(p)
	return ready.LastTransitionTime.UTC().Format(time.RFC3339) + " " + containerOf(p)
}

func containerOf(p *corev1.Pod) string {
	if len(p.Status.ContainerStatuses) == 0 {
		return ""
	}
	return p.Status.ContainerStatuses[0].ContainerID
}

var standInSuffix = regexp.MustCompile(`twok-[0-9a-f]{8}$`)

// IsStandIn also asks for the name, because a person may copy a pod's labels.
func IsStandIn(p *corev1.Pod) bool {
	return p.Labels[StandInLabel] != "" && standInSuffix.MatchString(p.Name)
}

// OriginOf takes a stand-in.
func OriginOf(p *corev1.Pod) Origin {
	return Origin{types.UID(p.Labels[StandInLabel]), types.UID(p.Annotations[setAnnotation]),
		strings.Split(p.Annotations[avoidsAnnotation], ","),
		p.Annotations[bootAnnotation], p.Annotations[statusAnnotation]}
}

// StandInName is the same at each controller, so that only one of them creates the pod. An earlier
// stand-in keeps its name for as long as its node is dead.
func StandInName(old *corev1.Pod, standIns []*corev1.Pod) string {
	for attempt := 0; ; attempt++ {
		sum := sha256.Sum256(fmt.Append(nil, old.UID, attempt))
		name := fmt.Sprintf("%.50stwok-%x", old.GenerateName, sum[:4])
		if !slices.ContainsFunc(standIns, func(p *corev1.Pod) bool { return p.Name == name }) {
			return name
		}
	}
}

// NewStandIn is a pod of a ReplicaSet's template, which that ReplicaSet does not select. Its
// controller is the Deployment, which ignores it. So it is deleted with the Deployment, a drain
// evicts it, a disruption budget finds its scale, and no GitOps tool prunes it.
func NewStandIn(name string, set *appsv1.ReplicaSet, o Origin) *corev1.Pod {
	template := set.Spec.Template.DeepCopy()
	owner := ownerOf(set)
	owner.BlockOwnerDeletion = nil // which would need a right on the Deployment
	p := &corev1.Pod{Spec: template.Spec, ObjectMeta: metav1.ObjectMeta{Name: name,
		GenerateName: set.Name + "-", Namespace: set.Namespace, Labels: template.Labels,
		Annotations: template.Annotations, OwnerReferences: []metav1.OwnerReference{owner}}}
	delete(p.Labels, appsv1.DefaultDeploymentUniqueLabelKey)
	metav1.SetMetaDataLabel(&p.ObjectMeta, StandInLabel, string(o.Pod))
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, setAnnotation, string(o.Set))
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, avoidsAnnotation, strings.Join(o.Avoids, ","))
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, bootAnnotation, o.Boot)
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, statusAnnotation, o.Status)
	placeAsStandIn(&p.Spec, o.Avoids)
	return p
}

func placeAsStandIn(spec *corev1.PodSpec, avoids []string) {
	spec.PriorityClassName = StandInClass
	spec.Priority = nil
	spec.PreemptionPolicy = new(corev1.PreemptNever)

	spec.Affinity = cmp.Or(spec.Affinity, &corev1.Affinity{})
	spec.Affinity.NodeAffinity = cmp.Or(spec.Affinity.NodeAffinity, &corev1.NodeAffinity{})
	required := cmp.Or(spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution,
		&corev1.NodeSelector{NodeSelectorTerms: make([]corev1.NodeSelectorTerm, 1)})
	spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution = required
	for i := range required.NodeSelectorTerms {
		term := &required.NodeSelectorTerms[i]
		for _, node := range avoids { // the API takes only one name in each
			term.MatchFields = append(term.MatchFields, corev1.NodeSelectorRequirement{
				Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpNotIn, Values: []string{node}})
		}
	}
}

// optionalInImage is what does not tell repositories apart: Docker Hub's names, and the tag.
var optionalInImage = regexp.MustCompile(`^((index\.|registry-1\.)?docker\.io/)|:[^:/]*$`)

// isFrom says whether an image is of the repository that a runtime has reported.
func isFrom(image, repository string) bool {
	return strings.HasSuffix("/"+repository, "/"+optionalInImage.ReplaceAllString(image, ""))
}

// PinImages gives a stand-in the images that the old pod ran, because a tag may have moved. An
// image that was loaded into the node by hand has no digest that another node could pull, and the
// cluster's DNS must not depend on a registry.
func PinImages(standIn, old *corev1.Pod) {
	if IsClusterDNS(old) {
		return
	}
	ran := map[string]string{}
	for _, s := range slices.Concat(old.Status.InitContainerStatuses, old.Status.ContainerStatuses) {
		ran[s.Name] = s.ImageID
	}
	admitted := map[string]string{} // a webhook may have named a mirror, which has the same digests
	for _, c := range containersOf(old) {
		admitted[c.Name] = c.Image
	}
	for _, all := range [][]corev1.Container{standIn.Spec.InitContainers, standIn.Spec.Containers} {
		for i, c := range all {
			repository, digest, isPulled := strings.Cut(ran[c.Name], "@")
			mayPull := c.ImagePullPolicy != corev1.PullNever
			isSame := isFrom(c.Image, repository) || isFrom(admitted[c.Name], repository)
			if isPulled && mayPull && isSame && !strings.Contains(c.Image, "@") {
				all[i].Image += "@" + digest
			}
		}
	}
}

// MissingContainer names a container of the old pod that its stand-in lacks, or nothing.
func MissingContainer(standIn, old *corev1.Pod) string {
	for _, c := range containersOf(old) {
		isSame := func(other corev1.Container) bool { return other.Name == c.Name }
		if !slices.ContainsFunc(containersOf(standIn), isSame) {
			return c.Name
		}
	}
	return ""
}
