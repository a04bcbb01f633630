package steer

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

const ownNetwork = "/proc/thread-self/ns/net"

// Host says where this process finds the node's pods.
type Host struct {
	CgroupRoot string
	// NetworkDirs are where container runtimes keep the network namespaces of pods.
	NetworkDirs []string
}

// DefaultHost is for a process outside of a container, beside containerd, CRI-O or Docker.
func DefaultHost() Host {
	return Host{CgroupRoot: "/sys/fs/cgroup", NetworkDirs: []string{"/run/netns", "/run/docker/netns",
		"/run/containerd/io.containerd.grpc.v1.cri/netns"}}
}

// filesOf returns the paths that match a pattern, and are of one type of file system.
func filesOf(magic int64, pattern string) []string {
	paths, _ := filepath.Glob(pattern) // a pattern that is not valid matches nothing
	return slices.DeleteFunc(paths, func(path string) bool {
		var fs unix.Statfs_t
		return unix.Statfs(path, &fs) != nil || int64(fs.Type) != magic
	})
}

// podCgroups looks one level deeper for a hybrid hierarchy, and for a kubelet's cgroupRoot.
func (h Host) podCgroups() ([]string, error) {
	for _, pattern := range []string{"/kubepods*", "/*/*kubepods*"} {
		if found := filesOf(unix.CGROUP2_SUPER_MAGIC, h.CgroupRoot+pattern); len(found) > 0 {
			return found, nil
		}
	}
	return nil, fmt.Errorf("%s has no cgroup v2 named kubepods", h.CgroupRoot)
}

// podNetworks prefers the runtime's directories, because they leave out the pods of a nested
// cluster, whose Service may have the same address.
func (h Host) podNetworks() (paths []string) {
	for _, dir := range h.NetworkDirs {
		paths = append(paths, filesOf(unix.NSFS_MAGIC, dir+"/*")...)
	}
	if len(paths) == 0 {
		return allNetworks()
	}
	return paths
}

func allNetworks() []string { return filesOf(unix.NSFS_MAGIC, "/proc/[0-9]*/ns/net") }

// SeesPods says whether it finds any network of a pod.
func (h Host) SeesPods() bool {
	own, _ := os.Stat(ownNetwork) // Check reports the error
	return slices.ContainsFunc(h.podNetworks(), func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && !os.SameFile(own, info)
	})
}

// Check tries what steering needs of the kernel, without an effect on any pod.
func (h Host) Check(service Service) error {
	if err := checkAbort(); err != nil {
		return err
	}
	t, err := h.readTraffic(true)
	defer t.close()
	if err != nil {
		return err
	}
	rulesErr, hookErr := checkRules(), errNoCookie
	if t.networks[0].cookie != 0 {
		var trial hook
		const noNetwork = ^uint64(0)
		hookErr = errors.Join(trial.set(h, service.Address, service.Address, []uint64{noNetwork}),
			trial.remove())
	}
	switch {
	case t.datapathAfter(datapath{}, service.Address, service.Endpoints).isOnlyNetfilter():
		return rulesErr
	case hookErr != nil:
		return fmt.Errorf("%w, which is harmless only with kube-proxy", hookErr)
	}
	return nil
}

// checkAbort ends a connection of this process to itself.
func checkAbort() error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	own, err := openNetwork(nil)
	if err != nil {
		return err
	}
	defer own.diag.Close()
	for _, s := range own.sockets {
		if s.remote.String() == listener.Addr().String() {
			_, err := own.abort(s)
			return err
		}
	}
	return errors.New("the kernel does not list TCP sockets (CONFIG_INET_TCP_DIAG)")
}
