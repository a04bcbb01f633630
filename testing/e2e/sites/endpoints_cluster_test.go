package sites

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/internal/endpoints"
	"twok/internal/proxy"
	"twok/testing/lab"
	"twok/testing/lab/behind"
	"twok/testing/lab/cluster"
)

const (
	proxyPort  = 7445
	zoneLabel  = "topology.kubernetes.io/zone"
	slicesPath = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	inService  = slicesPath + "?labelSelector=kubernetes.io/service-name=kubernetes"
)

// testCluster is a cluster with a control-plane node and a worker in each zone.
type testCluster struct {
	*cluster.Test
	t     *testing.T
	k     *behind.ControlPlane
	began time.Time

	zones     []string
	dir, bin  string // the administrator's working directory; Kubernetes' programs
	clusterIP string
	admin     string // the file with the administrator's certificate and key

	proxies    map[string]*behind.Proxy // by site
	publishers map[string]*lab.Process
	pods       map[string]*pod // by zone
}

func worker(zone string) string { return "w" + zone }

// newTestCluster starts all but the publishers. flags are for each apiserver.
func newTestCluster(t *testing.T, o cluster.Options, clusterIP string, flags ...string) *testCluster {
	lab.WantKubernetes(t)
	s := &testCluster{
		t: t, began: time.Now(), clusterIP: clusterIP, proxies: map[string]*behind.Proxy{},
		publishers: map[string]*lab.Process{}, pods: map[string]*pod{},
		zones: []string{"a", "b", "c"}[:o.Members],
	}
	for _, z := range s.zones {
		o.Sites = append(o.Sites, worker(z))
	}
	s.Test = cluster.Start(t, o)
	s.dir = filepath.Join(s.Options.Dir, "admin")
	t.Cleanup(s.showLogs)
	root, err := lab.Root()
	s.Must(err)
	s.Must(os.CopyFS(filepath.Join(s.dir, "deploy"), os.DirFS(filepath.Join(root, "deploy"))))
	kubectl, err := lab.Kubectl(t.Context(), os.Stderr)
	s.Must(err)
	s.bin = filepath.Dir(kubectl)
	s.k = behind.NewControlPlane(t, s.Cluster)
	s.admin = s.k.Identity("admin", "system:masters")
	s.kubeconfig("admin", s.k.Addr("a"), s.admin)
	for _, z := range s.zones {
		s.k.Flags[z] = flags
	}
	s.k.Start(s.zones...)
	s.replay()
	for _, z := range s.zones {
		s.addNode(z)
		s.shell(fmt.Sprintf("kubectl label node %s node-role.kubernetes.io/control-plane= %s=%[1]s", z, zoneLabel))
		s.addNode(worker(z))
		s.startProxy(z)
		s.startProxy(worker(z))
		s.startKubeProxy(worker(z))
		// kube-proxy 1.34 starts its node informer before it registers the topology handler. On a busy machine it
		// can therefore miss a label that is there at its start, and then ignores all hints until it restarts.
		s.shell(fmt.Sprintf("kubectl label node %s %s=%s", worker(z), zoneLabel, z))
		s.pods[z] = s.startPod(z)
	}
	s.logf("the cluster runs")
	return s
}

func (s *testCluster) logf(format string, args ...any) {
	s.t.Helper()
	s.t.Logf("%s (%3.0f s) %s", time.Now().UTC().Format("15:04:05.0"), time.Since(s.began).Seconds(),
		fmt.Sprintf(format, args...))
}

// showLogs prints the ends of the publishers' and kube-proxies' logs after a failure.
func (s *testCluster) showLogs() {
	for _, z := range s.zones {
		for _, name := range []string{z + "-endpoints.log", worker(z) + "-kube-proxy.log"} {
			if text, err := os.ReadFile(filepath.Join(s.Options.Dir, name)); s.t.Failed() {
				s.t.Logf("%s (%v):\n%s", name, err, text[max(0, len(text)-1500):])
			}
		}
	}
}

// until waits for a minute, which is twice the longest thing that is waited for.
func (s *testCluster) until(what string, f func(context.Context) error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var last error
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		try, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
		last = f(try)
		cancel()
		if last == nil {
			return
		}
	}
	s.t.Fatalf("%s: %v", what, last)
}

func (s *testCluster) write(name, text string) (path string) {
	s.t.Helper()
	path = filepath.Join(s.dir, name)
	s.Must(os.MkdirAll(filepath.Dir(path), 0o700))
	// The temporary file has a dot in front, so that --config-dir skips it.
	tmp := filepath.Join(filepath.Dir(path), ".new")
	s.Must(os.WriteFile(tmp, []byte(text), 0o600))
	s.Must(os.Rename(tmp, path))
	return path
}

func (s *testCluster) kubeconfig(name, server, identity string) (path string) {
	return s.write(name+".conf", s.k.Kubeconfig(server, identity))
}

// try runs an administrator's commands.
func (s *testCluster) try(commands string) (string, error) {
	cmd := exec.CommandContext(lab.Context(s.t), "bash", "-euo", "pipefail", "-c",
		fmt.Sprintf("twok() { %q \"$@\"; }\n%s", lab.Twok(s.t), commands))
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + s.bin + ":" + os.Getenv("PATH"), "HOME=" + s.dir, "WITNESS=c",
		"KUBECONFIG=" + filepath.Join(s.dir, "admin.conf")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s *testCluster) shell(commands string) string {
	s.t.Helper()
	out, err := s.try(commands)
	if err != nil {
		s.t.Fatalf("%s\n%v: %s", commands, err, out)
	}
	return out
}

// docCommands is the one block of commands on the page that has this text.
func (s *testCluster) docCommands(text string) string {
	s.t.Helper()
	return lab.ManualCommands(s.t, "endpoints.md", text)
}

// get reads from the apiserver of a, which no fault hits.
func get[T any](ctx context.Context, s *testCluster, path string) (out T, err error) {
	text, err := s.k.Request(ctx, "a", http.MethodGet, path, "")
	if err == nil {
		err = json.Unmarshal([]byte(text), &out)
	}
	return out, err
}

func (s *testCluster) apply(path, body string) {
	s.t.Helper()
	_, err := s.k.Request(lab.Context(s.t), "a", http.MethodPatch, path, body)
	s.Must(err)
}

func (s *testCluster) addNode(site string) {
	head := `{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "` + site + `"`
	s.apply("/api/v1/nodes/"+site, head+`}}`)
	s.apply("/api/v1/nodes/"+site+"/status",
		head+`}, "status": {"addresses": [{"type": "InternalIP", "address": "`+s.Host(site)+`"}]}}`)
}

func (s *testCluster) startProxy(site string) {
	servers := s.write("proxy-"+site+"/servers", s.k.Servers())
	s.proxies[site] = behind.StartProxy(s.t, s.Cluster, site, proxyPort, "--name", site, "--home-after", "1s",
		"--listen", fmt.Sprint("0.0.0.0:", proxyPort), "--config-dir", filepath.Dir(servers))
}

// useLocalAPIServer connects a zone's kube-proxy and publisher to the zone's own apiserver, so that a fault hits
// them too. In a real cluster that server is the nearest one, but here all are equally near.
func (s *testCluster) useLocalAPIServer(zone string) {
	s.t.Helper()
	there := func(st proxy.Status) bool {
		return st.Ready && st.Connections > 0 && slices.ContainsFunc(st.Servers, func(x proxy.UpstreamStatus) bool {
			return x.Address == s.k.Addr(zone) && x.Ready && x.Connections == st.Connections
		})
	}
	w := worker(zone)
	s.write("proxy-"+w+"/servers", s.k.Addr(zone))
	s.proxies[w].Until("kube-proxy is at home", func(st proxy.Status) bool { return there(st) && len(st.Servers) == 1 })
	s.write("proxy-"+w+"/servers", s.k.Servers())
	s.proxies[w].Until("it knows all servers", func(st proxy.Status) bool { return len(st.Servers) == len(s.zones) })
	if s.publishers[zone].Alive() {
		s.proxies[zone].Until("the publisher is at home", there)
	}
}

// startKubeProxy returns once kube-proxy follows the changes of its node.
func (s *testCluster) startKubeProxy(site string) {
	config := s.kubeconfig("kube-proxy", s.proxies[site].Addr, s.k.Identity("system:kube-proxy", "none"))
	// The zeros keep it from changing what is not part of its network namespace.
	_, err := s.Run(site, "kube-proxy", nil, filepath.Join(s.bin, "kube-proxy"), "--kubeconfig", config,
		"--proxy-mode=nftables", "--hostname-override="+site, "--oom-score-adj=0", "--conntrack-max-per-core=0",
		"--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
	s.Must(err)
	s.until("kube-proxy follows its node", func(context.Context) error {
		text, err := os.ReadFile(filepath.Join(s.Options.Dir, site+"-kube-proxy.log"))
		if err == nil && !strings.Contains(string(text), "Starting node config controller") {
			return fmt.Errorf("its log has only: %s", text)
		}
		return err
	})
}

// mountSettings does for the ConfigMap what a kubelet does. changes are pairs of key and value.
func (s *testCluster) mountSettings(changes ...string) {
	s.t.Helper()
	m, err := get[struct{ Data map[string]string }](lab.Context(s.t), s,
		"/api/v1/namespaces/kube-system/configmaps/twok-endpoints")
	s.Must(err)
	for pair := range slices.Chunk(changes, 2) {
		m.Data[pair[0]] = pair[1]
	}
	for key, value := range m.Data {
		s.write("settings/"+key, value)
	}
}

// podCommand is the DaemonSet's container on a node, with its service account.
func (s *testCluster) podCommand(site string, args ...string) []string {
	s.t.Helper()
	type container struct {
		Args []string
		Env  []struct{ Name, Value string }
	}
	type podSpec struct {
		ServiceAccountName string
		Containers         []container
	}
	set, err := get[struct {
		Spec struct{ Template struct{ Spec podSpec } }
	}](lab.Context(s.t), s, "/apis/apps/v1/namespaces/kube-system/daemonsets/twok-endpoints")
	s.Must(err)
	spec := set.Spec.Template.Spec
	s.shell(fmt.Sprintf(`test -d account || { mkdir account; cp %q account
kubectl create token -n kube-system %s > account/token; }`, s.k.CA, spec.ServiceAccountName))
	argv := []string{"unshare", "--mount", "--uts", "sh", "-ec", `echo "$0" >/proc/sys/kernel/hostname
mount -t tmpfs none /var/run
mkdir -p /var/run/secrets/kubernetes.io
ln -s "$1" /var/run/secrets/kubernetes.io/serviceaccount
shift; exec "$@"`, site, filepath.Join(s.dir, "account"),
		"env", "-u", "KUBECONFIG", "HOME=/nonexistent",
		"KUBERNETES_SERVICE_HOST=" + s.clusterIP, "KUBERNETES_SERVICE_PORT=443"}
	for _, e := range spec.Containers[0].Env {
		if e.Value == "" {
			e.Value = site // the one reference is to the node's name
		}
		argv = append(argv, e.Name+"="+strings.Replace(e.Value, "/etc/twok", s.dir, 1))
	}
	return slices.Concat(argv, []string{lab.Twok(s.t)}, spec.Containers[0].Args, args)
}

func (s *testCluster) startPublisher(site string, args ...string) {
	s.t.Helper()
	// The manifest listens on loopback, and status asks from outside the site.
	args = append([]string{"--health-listen=:7382"}, args...)
	var err error
	s.publishers[site], err = s.Run(site, "endpoints", nil, s.podCommand(site, args...)...)
	s.Must(err)
}

// inPod runs the command once in a publisher's place, and checks its result and its words.
func (s *testCluster) inPod(site string, succeeds bool, want string, args ...string) {
	s.t.Helper()
	out, err := s.Output(lab.Context(s.t), site, s.podCommand(site, args...)...)
	if (err == nil) != succeeds || !strings.Contains(fmt.Sprint(out, err), want) {
		s.t.Errorf("%v at %s: %s%v, want %q", args, site, out, err, want)
	}
}

func (s *testCluster) status(ctx context.Context, site string) (st endpoints.Status, err error) {
	url := "http://" + net.JoinHostPort(s.Host(site), "7382") + "/health"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return st, err
	}
	resp, err := new(http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return st, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil {
		err = json.Unmarshal(text, &st)
	}
	return st, err
}

// awaitProblem waits until a publisher's problems have this text. An empty text stands for no problem.
func (s *testCluster) awaitProblem(site, text string) {
	s.t.Helper()
	s.until(fmt.Sprintf("%s says %q", site, text), func(ctx context.Context) error {
		st, err := s.status(ctx, site)
		healthy := st.Server == endpoints.Ready && len(st.Problems) == 0
		if err == nil && (text == "" && !healthy || !strings.Contains(fmt.Sprint(st.Problems), text)) {
			err = fmt.Errorf("its status is %+v", st)
		}
		return err
	})
}

type version struct{ Name, ResourceVersion string }

type sliceList struct {
	Metadata version
	Items    []struct {
		Metadata  version
		Ports     []struct{ Port int }
		Endpoints []struct {
			Conditions struct{ Ready bool }
			Hints      struct{ ForZones []struct{ Name string } }
		}
	}
}

// String shows the Service, such as "default a=a !b=b c=c,b". An unready slice has a "!".
func (l sliceList) String() string {
	var parts []string
	for _, x := range l.Items {
		name, ours := strings.CutPrefix(x.Metadata.Name, "kubernetes-")
		if !ours {
			parts = append(parts, "default")
			continue
		}
		var zones []string
		for _, z := range x.Endpoints[0].Hints.ForZones {
			zones = append(zones, z.Name)
		}
		if !x.Endpoints[0].Conditions.Ready {
			name = "!" + name
		}
		if port := x.Ports[0].Port; port != 6443 {
			name += fmt.Sprint(":", port)
		}
		parts = append(parts, name+"="+strings.Join(zones, ","))
	}
	return strings.Join(parts, " ")
}

func (l sliceList) ready() (n int) {
	for _, x := range l.Items {
		for _, e := range x.Endpoints {
			if e.Conditions.Ready {
				n++
			}
		}
	}
	return n
}

func (s *testCluster) service() sliceList {
	s.t.Helper()
	l, err := get[sliceList](lab.Context(s.t), s, inService)
	s.Must(err)
	return l
}

// awaitService waits for a picture of the Service.
func (s *testCluster) awaitService(want string) {
	s.t.Helper()
	s.until("the Service is "+want, func(ctx context.Context) error {
		l, err := get[sliceList](ctx, s, inService)
		if err == nil && l.String() != want {
			err = fmt.Errorf("it is %s", l)
		}
		return err
	})
}
