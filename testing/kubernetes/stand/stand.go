package stand

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"twok/build/image"
	"twok/testing/lab"
	"twok/testing/lab/network"
)

// Stand is a cluster.
type Stand struct {
	*lab.Kubernetes
	Net *network.Network
	Dir string // of everything
	// Twok is the program in the image.
	Twok string

	procs    *lab.Processes
	programs map[string]*lab.Process // at the third place
	free     []func() error
}

// Etcd is the release line that the shipped manifests name.
const Etcd = "3.6"

// etcdctlLine is that of the etcdctl in etcd's image: the one that other tests have built already.
const etcdctlLine = "3.7"

//go:embed node
var nodeFiles embed.FS

// cgroups is a pattern for what the cgroups of all nodes are in.
func cgroups() string {
	if lab.HasCgroupV2() {
		return lab.CgroupRoot + "/twok-stand"
	}
	return lab.CgroupRoot + "/*/twok-stand"
}

// New starts the cluster. Its nodes have the images localhost/twok:dev, as `make image` writes it,
// and localhost/etcd with the pinned release of the line [Etcd]. The program must be inside
// [network.Enter], and have called [Tools] outside.
func New(ctx context.Context, log io.Writer) (s *Stand, err error) {
	s = &Stand{programs: map[string]*lab.Process{}}
	defer func() {
		if err != nil {
			s, err = nil, errors.Join(fmt.Errorf("start a Kubernetes cluster: %w", err), s.Close())
		}
	}()
	if err := s.prepareDirs(ctx, log); err != nil {
		return s, err
	}
	if err := Tools(ctx, log); err != nil {
		return s, err
	}
	if err := s.images(ctx, log); err != nil {
		return s, err
	}
	if s.Net, err = network.New(ctx, network.Config{Sites: lab.Sites[:]}); err != nil {
		return s, err
	}
	s.free = append(s.free, s.Net.Close)
	s.Kubernetes, err = lab.StartKubernetes(ctx, filepath.Join(s.Dir, "apiserver"), "", log,
		"--bind-address", "0.0.0.0", "--allow-privileged",
		"--kubelet-preferred-address-types", "InternalIP")
	if err != nil {
		return s, err
	}
	s.free = append(s.free, s.Kubernetes.Close)
	place := s.Net.Place()
	place.In = func(site string, start func() error) error {
		if site == router {
			return start()
		}
		return s.Net.In(site, start)
	}
	if s.procs, err = lab.NewProcesses(place); err != nil {
		return s, err
	}
	s.free = append(s.free, s.procs.Close)
	if err := s.control(); err != nil {
		return s, err
	}
	for i, site := range lab.Sites {
		if err := s.prepare(ctx, i, site); err != nil {
			return s, fmt.Errorf("node %s: %w", site, err)
		}
		if err := s.Boot(site); err != nil {
			return s, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, lab.WaitTimeout)
	defer cancel()
	ready := []string{"wait", "--for=condition=Ready", "--timeout=1s", "node/a", "node/b"}
	return s, lab.Retry(ctx, "wait until the nodes are ready", func(ctx context.Context) error {
		_, err := s.Kubectl(ctx, "", ready...)
		return err
	})
}

// router is where the control plane is.
const router = "router"

// Close ends everything and leaves nothing.
func (s *Stand) Close() error {
	var errs []error
	for _, f := range slices.Backward(s.free) {
		errs = append(errs, f())
	}
	s.free = nil
	return errors.Join(errs...)
}

// prepareDirs creates a directory and cgroups that nothing else uses.
func (s *Stand) prepareDirs(ctx context.Context, log io.Writer) error {
	if err := lab.OfferControllers(); err != nil {
		return err
	}
	var err error
	if s.Dir, err = lab.CacheDir("stand"); err != nil {
		return err
	}
	unlock, err := lab.Lock(ctx, s.Dir+".lock", func() {
		fmt.Fprintln(log, "another cluster runs on this machine, waiting")
	})
	if err != nil {
		return err
	}
	s.free = append(s.free, func() error { unlock(); return nil }, s.clean)
	if err := s.clean(); err != nil {
		return fmt.Errorf("remove what a killed run left: %w", err)
	}
	return os.Mkdir(s.Dir, 0o755)
}

// clean removes directory and cgroups. No process is in them, but the kernel may notice that late.
func (s *Stand) clean() error {
	groups, err := filepath.Glob(cgroups())
	if err != nil {
		return err
	}
	for _, top := range groups {
		var dirs []string
		err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return err
		})
		if err != nil {
			return err
		}
		for _, dir := range slices.Backward(dirs) {
			for end := time.Now().Add(lab.WaitTimeout); ; time.Sleep(10 * time.Millisecond) {
				err := syscall.Rmdir(dir)
				if err == nil {
					break
				}
				if !errors.Is(err, syscall.EBUSY) || time.Now().After(end) {
					return fmt.Errorf("remove the cgroup %s: %w", dir, err)
				}
			}
		}
	}
	return os.RemoveAll(s.Dir)
}

// Tools makes sure that all programs are on PATH. Missing ones are built or installed, with
// progress on log.
func Tools(ctx context.Context, log io.Writer) error {
	if err := lab.OnPath(ctx, log, "nft", "ip"); err != nil {
		return err
	}
	if _, err := lab.Etcd(ctx, Etcd, log); err != nil {
		return err
	}
	if _, err := lab.Etcdctl(ctx, etcdctlLine, log); err != nil {
		return err
	}
	// These come first, because the machine may have a kubectl of another release.
	var path []string
	for _, tool := range []func(context.Context, io.Writer) (string, error){lab.KubeAPIServer, lab.CoreDNS} {
		program, err := tool(ctx, log)
		if err != nil {
			return err
		}
		path = append(path, filepath.Dir(program))
	}
	containerd, err := lab.Containerd(ctx, log)
	if err != nil {
		return err
	}
	path = append(path, os.Getenv("PATH"), filepath.Dir(containerd))
	debian := filepath.Join(filepath.Dir(containerd), "root", "usr")
	for _, dir := range []string{"bin", "sbin", "lib/cni"} {
		path = append(path, filepath.Join(debian, dir))
	}
	return os.Setenv("PATH", strings.Join(path, string(os.PathListSeparator)))
}

// images writes the archives that each node imports.
func (s *Stand) images(ctx context.Context, log io.Writer) error {
	dir := filepath.Join(s.Dir, "images")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	etcd, err := lab.Etcd(ctx, Etcd, log)
	if err != nil {
		return err
	}
	etcdctl, err := lab.Etcdctl(ctx, etcdctlLine, log)
	if err != nil {
		return err
	}
	pause, err := exec.LookPath("catatonit")
	if err != nil {
		return err
	}
	type files = map[string]map[string]string
	for _, img := range []image.Image{
		{
			Name: "localhost/pause:1", Command: []string{"/bin/pause", "-P"},
			Files: files{runtime.GOARCH: {"/bin/pause": pause}},
		},
		{
			Name: "localhost/etcd:" + etcd.Version, Command: []string{"/bin/etcd"},
			Files: files{runtime.GOARCH: {"/bin/etcd": etcd.Etcd, "/bin/etcdctl": etcdctl}},
		},
	} {
		name, _, _ := strings.Cut(path.Base(img.Name), ":")
		if err := image.Write(filepath.Join(dir, name+".tar"), img); err != nil {
			return err
		}
	}
	root, err := lab.Root()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", "run", "./build/image/cmd",
		"--arch", runtime.GOARCH, "--out", filepath.Join(dir, "twok.tar"))
	cmd.Dir, cmd.Stdout, cmd.Stderr = root, log, log
	s.Twok = filepath.Join(dir, "image", runtime.GOARCH, "twok")
	return cmd.Run()
}

// control starts the controllers and the scheduler beside the API server.
func (s *Stand) control() error {
	in := func(name string) string { return filepath.Join(s.Dir, "apiserver", name) }
	for _, argv := range [][]string{
		{
			"kube-controller-manager", "--service-account-private-key-file", in("server.key"),
			"--root-ca-file", in("server.crt"),
		},
		{"kube-scheduler"},
	} {
		argv = append(argv,
			"--kubeconfig", in("kubeconfig"), "--bind-address", "127.0.0.1", "--leader-elect=false")
		if err := s.Start(argv[0], argv...); err != nil {
			return err
		}
	}
	return nil
}

// Start runs a program at the third place.
func (s *Stand) Start(name string, argv ...string) error {
	p, err := s.procs.Start(router, filepath.Join(s.Dir, name+".log"), nil, argv...)
	s.programs[name] = p
	return err
}

// Stop kills a program that Start has started.
func (s *Stand) Stop(name string) { s.programs[name].End(syscall.SIGKILL, 0) }

// Gateway is the address of the third place as this site sees it. Every site reaches it.
func (s *Stand) Gateway(site string) string {
	return strings.TrimSuffix(s.Net.Host(site), "2") + "1"
}

// prepare gives a node its files, its route and its volumes.
func (s *Stand) prepare(ctx context.Context, i int, site string) error {
	dir := filepath.Join(s.Dir, site)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	pods := fmt.Sprintf("10.78.%d.0/24", i+1)
	api := func(target string) (string, error) {
		_, port, err := net.SplitHostPort(target)
		return net.JoinHostPort(s.Gateway(site), port), err
	}
	_, err := s.Via(filepath.Join(dir, "kubeconfig"), s.TokenFile, api)
	if err != nil {
		return err
	}
	if err := writeNodeFiles(dir, site, s.Net.Host(site), pods); err != nil {
		return err
	}
	route := exec.CommandContext(ctx, "ip", "route", "add", pods, "via", s.Net.Host(site))
	if out, err := route.CombinedOutput(); err != nil {
		return fmt.Errorf("a route to its pods: %w: %s", err, out)
	}
	return s.disks(ctx, site)
}

// writeNodeFiles writes a node's files, with values in the place of the words in capitals.
func writeNodeFiles(dir, site, address, pods string) error {
	plugin, err := exec.LookPath("ptp")
	if err != nil {
		return err
	}
	values := strings.NewReplacer("DIR", dir, "NODE", site, "ADDRESS", address,
		"PODS", pods, "PLUGINS", filepath.Dir(plugin))
	files, err := nodeFiles.ReadDir("node")
	if err != nil {
		return err
	}
	for _, f := range files {
		text, err := nodeFiles.ReadFile("node/" + f.Name())
		if err != nil {
			return err
		}
		text = []byte(values.Replace(string(text)))
		if err := os.WriteFile(filepath.Join(dir, f.Name()), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// disks gives a node empty volumes.
func (s *Stand) disks(ctx context.Context, site string) error {
	dir := filepath.Join(s.Dir, site)
	err := os.RemoveAll(filepath.Join(dir, "disks"))
	for _, disk := range []string{"0", "1"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(dir, "disks", disk), 0o755))
	}
	if err == nil {
		_, err = s.Kubectl(ctx, "", "apply", "-f", filepath.Join(dir, "cluster.yaml"))
	}
	return err
}

// Boot starts a node, again after Lose.
func (s *Stand) Boot(site string) error {
	dir := filepath.Join(s.Dir, site)
	_, err := s.procs.Start(site, filepath.Join(dir, "node.log"), nil, bootCommand(dir)...)
	return err
}

func bootCommand(dir string) []string {
	return []string{"unshare", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child",
		"sh", "-eu", filepath.Join(dir, "node.sh")}
}

// Lose ends all that runs on a node, pods too, at once.
func (s *Stand) Lose(site string) error { return s.procs.Kill(site) }

// Kubectl runs kubectl as an administrator.
func (s *Stand) Kubectl(ctx context.Context, input string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "kubectl", args...)
	var out, stderr bytes.Buffer
	cmd.Env, cmd.Stdin = append(os.Environ(), s.Env...), strings.NewReader(input)
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil {
		said := bytes.TrimSpace(stderr.Bytes())
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, said)
	}
	return out.String(), nil
}
