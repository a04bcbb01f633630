package placement

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/utils/ptr"
)

// hasDisk says whether a pod has a volume that its replacement would share. A kind of volume that
// is not known here is one.
func hasDisk(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool {
		ofAPI := v.ConfigMap != nil || v.Secret != nil || v.Projected != nil || v.DownwardAPI != nil
		ofNode := v.EmptyDir != nil || v.HostPath != nil || v.Image != nil
		return !ofAPI && !ofNode
	})
}

// volumesOf has the PersistentVolume of each claim of a pod, or nil in its place.
func (c *Catalog) volumesOf(p *corev1.Pod) (volumes []*corev1.PersistentVolume) {
	for _, v := range p.Spec.Volumes {
		var name string
		switch {
		case v.PersistentVolumeClaim != nil:
			name = v.PersistentVolumeClaim.ClaimName
		case v.Ephemeral != nil:
			name = p.Name + "-" + v.Name
		default:
			continue
		}
		var volume *corev1.PersistentVolume
		if claim := c.Claims[p.Namespace+"/"+name]; claim != nil {
			volume = c.Volumes[claim.Spec.VolumeName]
		}
		volumes = append(volumes, volume)
	}
	return volumes
}

// FenceLabel is for a CSIDriver. With the value FenceSafe, an administrator states that powering
// off a node loses no data of the driver's volumes. Replicated storage may have its only current
// replica there.
const FenceLabel, FenceSafe = "twok/fence", "safe"

// UndeclaredDrivers names the CSI drivers that are not known to survive the fence of a node with
// these pods. Each PersistentVolume counts, because its replicas may be on any node.
func (c *Catalog) UndeclaredDrivers(pods []*corev1.Pod) (names []string) {
	for _, v := range c.Volumes {
		if v.Spec.CSI != nil {
			names = append(names, v.Spec.CSI.Driver)
		}
	}
	for _, p := range pods {
		for _, v := range p.Spec.Volumes {
			if v.CSI != nil {
				names = append(names, v.CSI.Driver)
			}
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return c.Drivers[name] != nil && c.Drivers[name].Labels[FenceLabel] == FenceSafe
	})
}

// hasHostData says whether the pod could start on another node without the files that it has now.
// The node affinity of a PersistentVolume says which nodes have its files.
func (c *Catalog) hasHostData(p *corev1.Pod) bool {
	isAnywhere := func(v *corev1.PersistentVolume) bool {
		return v.Spec.HostPath != nil && v.Spec.NodeAffinity == nil
	}
	return slices.ContainsFunc(c.volumesOf(p), isAnywhere) ||
		slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool {
			return v.HostPath != nil && isData(v.HostPath, isWritable(p, v.Name))
		})
}

// systemPaths are on each node.
var systemPaths = []string{"/etc/localtime", "/etc/timezone", "/etc/ssl", "/etc/pki",
	"/usr/share/zoneinfo", "/usr/share/ca-certificates", "/lib/modules", "/proc", "/sys"}

// isData is also true of a read-only path that the other node would create empty.
func isData(v *corev1.HostPathVolumeSource, writable bool) bool {
	kind := ptr.Deref(v.Type, corev1.HostPathUnset)
	isCreated := kind == corev1.HostPathUnset || kind == corev1.HostPathDirectoryOrCreate ||
		kind == corev1.HostPathFileOrCreate
	isSystem := slices.ContainsFunc(systemPaths,
		func(dir string) bool { return strings.HasPrefix(path.Clean(v.Path)+"/", dir+"/") })
	return writable || isCreated && !isSystem
}

func isWritable(p *corev1.Pod, volume string) bool {
	writes := func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly }
	return slices.ContainsFunc(containersOf(p),
		func(c corev1.Container) bool { return slices.ContainsFunc(c.VolumeMounts, writes) })
}

func containersOf(p *corev1.Pod) []corev1.Container {
	return slices.Concat(p.Spec.InitContainers, p.Spec.Containers)
}

// reaches says whether a node can use a volume.
func reaches(n *corev1.Node, v *corev1.PersistentVolume) bool {
	if v == nil {
		return false
	}
	if v.Spec.NodeAffinity == nil || v.Spec.NodeAffinity.Required == nil {
		return true
	}
	matches, err := scheduling.MatchNodeSelectorTerms(n, v.Spec.NodeAffinity.Required)
	return matches && err == nil
}
