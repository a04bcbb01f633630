package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// CgroupRoot is where a machine mounts its control groups.
const CgroupRoot = "/sys/fs/cgroup"

// HasCgroupV2 says whether this machine's controllers are on cgroup v2. A machine whose controllers
// are on v1 may mount v2 as well, but below CgroupRoot.
func HasCgroupV2() bool { return len(hierarchiesV1()) == 0 }

// hierarchiesV1 are the mount points of cgroup v1, without the links to them.
func hierarchiesV1() (dirs []string) {
	tasks, _ := filepath.Glob(CgroupRoot + "/*/tasks") // the pattern is valid
	for _, file := range tasks {
		if info, err := os.Lstat(filepath.Dir(file)); err == nil && info.IsDir() {
			dirs = append(dirs, filepath.Dir(file))
		}
	}
	return dirs
}

// OfferControllers lets new groups at the top of cgroup v2 use the controllers that a kubelet
// requires, as a container runtime does. systemd enables only those that its units use.
func OfferControllers() error {
	if !HasCgroupV2() {
		return nil
	}
	available, err := os.ReadFile(CgroupRoot + "/cgroup.controllers")
	if err != nil {
		return err
	}
	all := "+" + strings.Join(strings.Fields(string(available)), " +")
	if err := os.WriteFile(CgroupRoot+"/cgroup.subtree_control", []byte(all), 0); err != nil {
		return fmt.Errorf("enable the controllers %s: %w; in a container, "+
			"move all processes out of the top control group first", all, err)
	}
	return nil
}
