package check

import (
	"slices"
	"strings"

	"twok/internal/kubeadm/facts"
)

const statePage = "docs/state.md"

// replicatingDrivers end the names of the CSI drivers of Longhorn, LINSTOR and Ceph. Such storage
// chooses its own side of a partition, which need not be etcd's.
var replicatingDrivers = []string{"driver.longhorn.io", "linstor.csi.linbit.com", ".csi.ceph.com"}

// replicatedStorage names those drivers that have a volume.
func replicatedStorage(s *facts.Survey) (drivers []string) {
	for _, v := range s.Catalog.Volumes {
		ends := func(suffix string) bool { return strings.HasSuffix(v.Spec.CSI.Driver, suffix) }
		if v.Spec.CSI != nil && slices.ContainsFunc(replicatingDrivers, ends) {
			drivers = append(drivers, v.Spec.CSI.Driver)
		}
	}
	slices.Sort(drivers)
	return slices.Compact(drivers)
}
