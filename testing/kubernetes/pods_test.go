package kubernetes

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"twok/testing/lab"
)

// object is what these tests read of a manifest.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct{ Template struct{ Spec podSpec } }
}

type podSpec struct {
	InitContainers, Containers []container
	Volumes                    []struct {
		Name      string
		ConfigMap struct{ Name string }
		Secret    struct{ SecretName string }
	}
}

type container struct {
	Name, Image, RestartPolicy string
	Command, Args              []string
	Env                        []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	VolumeMounts                  []struct{ Name, MountPath string }
	ReadinessProbe, LivenessProbe *probe
}

type probe struct{ HTTPGet get }

type get struct {
	Scheme, Path string
	Port         any // a number or a name
}

// manifests are the shipped ones.
const manifests = "../../deploy/kubernetes"

// render runs the kustomize in kubectl on a directory.
func render(t testing.TB, dir string) []object {
	t.Helper()
	program, err := lab.Kubectl(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "kustomize", dir)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || stderr.Len() > 0 { // it warns of what is deprecated
		t.Fatalf("kubectl kustomize %s: %v: %s", dir, err, &stderr)
	}
	var all []object
	for text := range strings.SplitSeq(string(out), "\n---\n") {
		var o object
		if err := yaml.Unmarshal([]byte(text), &o); err != nil {
			t.Fatalf("%s: %v: %s", dir, err, text)
		}
		all = append(all, o)
	}
	return all
}

// own is a user's kustomization with an overlay and components.
func own(t testing.TB, overlay string, components ...string) string {
	t.Helper()
	dir := t.TempDir()
	there, err := filepath.Abs(manifests)
	if err == nil {
		there, err = filepath.Rel(dir, there)
	}
	if err != nil {
		t.Fatal(err)
	}
	text := "resources: [" + filepath.Join(there, overlay) + "]\ncomponents:\n"
	for _, c := range components {
		text += "  - " + filepath.Join(there, c) + "\n"
	}
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// find is the object of that kind and name.
func find(t testing.TB, all []object, kind, name string) object {
	t.Helper()
	i := slices.IndexFunc(all, func(o object) bool {
		return o.Kind == kind && o.Metadata.Name == name
	})
	if i < 0 {
		t.Fatalf("there is no %s %s", kind, name)
	}
	return all[i]
}

// host runs pods as processes on loopback, with their own command lines, environment and files. It
// stands for kubelet, DNS and network: paths that are mounted become directories, and addresses
// those of here.
type host struct {
	testing.TB
	procs *lab.Processes
	files map[string]map[string]string // of ConfigMaps and Secrets, by "kind/name"
	path  string                       // the PATH of etcd's image
}

type pod struct {
	*host
	name string
	spec podSpec
	dir  string
	here *strings.Replacer // what stands here for an address
	runs []*lab.Process
}

// pod has the files of its ConfigMaps and Secrets. start runs it. here has pairs of an address in
// the manifests and the one that stands for it.
func (h *host) pod(name string, spec podSpec, here ...string) *pod {
	h.Helper()
	p := &pod{host: h, name: name, spec: spec, here: strings.NewReplacer(here...)}
	p.dir = filepath.Join(h.TempDir(), name)
	h.Cleanup(func() {
		for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
			if h.Failed() {
				h.Logf("the end of %s in %s:\n%s", c.Name, name, p.log(c.Name))
			}
		}
	})
	for _, v := range spec.Volumes {
		for file, text := range h.files["ConfigMap/"+v.ConfigMap.Name] {
			p.write(v.Name, file, p.here.Replace(text))
		}
		for file, text := range h.files["Secret/"+v.Secret.SecretName] {
			p.write(v.Name, file, text)
		}
	}
	return p
}

func (h *host) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// write puts a file into a volume.
func (p *pod) write(volume, file, text string) {
	p.Helper()
	path := filepath.Join(p.dir, volume, file)
	p.must(os.MkdirAll(filepath.Dir(path), 0o700))
	p.must(lab.Replace(path, []byte(text)))
}

// start does what a kubelet does: the init containers one after the other, then the others, which
// are started again after every end.
func (p *pod) start() {
	p.Helper()
	for i, c := range slices.Concat(p.spec.InitContainers, p.spec.Containers) {
		for _, m := range c.VolumeMounts {
			p.must(os.MkdirAll(filepath.Join(p.dir, m.Name), 0o700))
		}
		argv, env := p.command(c)
		log := filepath.Join(p.dir, c.Name+".log")
		if i < len(p.spec.InitContainers) && c.RestartPolicy != "Always" {
			x, err := p.procs.Start(p.name, log, env, argv...)
			p.must(err)
			if x.Wait(); !x.Succeeded() {
				p.Fatalf("%s of %s failed: %s", c.Name, p.name, p.log(c.Name))
			}
			continue
		}
		argv = lab.Restarting(filepath.Join(p.dir, c.Name+".starts"), argv...)
		x, err := p.procs.Start(p.name, log, env, argv...)
		p.must(err)
		p.runs = append(p.runs, x)
	}
}

// remove ends the pod as its deletion does.
func (p *pod) remove() {
	for _, x := range slices.Backward(p.runs) {
		x.End(syscall.SIGTERM, lab.WaitTimeout)
	}
	p.runs = nil
}

func (p *pod) log(container string) string {
	b, err := os.ReadFile(filepath.Join(p.dir, container+".log"))
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-4000):])
}

// command is a container's command line and environment, here.
func (p *pod) command(c container) (argv, env []string) {
	p.Helper()
	known := map[string]string{}
	expand := func(text string) string {
		// A kubelet puts in the variables that stand before, and leaves others as they are.
		return regexp.MustCompile(`\$\(\w+\)`).ReplaceAllStringFunc(text, func(ref string) string {
			if v, ok := known[ref[2:len(ref)-1]]; ok {
				return v
			}
			return ref
		})
	}
	here := func(text string) string {
		text = p.here.Replace(text)
		for _, m := range c.VolumeMounts {
			path := regexp.MustCompile(`(^|=)` + regexp.QuoteMeta(m.MountPath) + `(/|$)`)
			text = path.ReplaceAllString(text, "${1}"+filepath.Join(p.dir, m.Name)+"$2")
		}
		return text
	}
	for _, e := range c.Env {
		v := expand(e.Value)
		switch f := e.ValueFrom.FieldRef.FieldPath; f {
		case "":
		case "metadata.name":
			v = p.name
		case "metadata.namespace":
			v = "default"
		case "status.hostIP":
			v = f // which is an address to be replaced
		default:
			p.Fatalf("%s of %s: this test does not know the field %s", e.Name, c.Name, f)
		}
		known[e.Name] = v
		env = append(env, e.Name+"="+here(v))
	}
	if len(c.Command) == 0 { // the image's own, which is twok's
		argv = append(argv, lab.Twok(p))
	}
	for _, a := range slices.Concat(c.Command, c.Args) {
		argv = append(argv, here(expand(a)))
	}
	return argv, append(env, "PATH="+p.path+":"+os.Getenv("PATH"))
}

// exec is `kubectl exec POD -- /twok/twok ARGS`. Status 0 is expected.
func (p *pod) exec(args ...string) {
	p.Helper()
	_, env := p.command(p.spec.Containers[0])
	cmd := exec.CommandContext(lab.Context(p), lab.Twok(p), args...)
	cmd.Env = env
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.Errorf("twok %s in %s: %v", strings.Join(args, " "), p.name, err)
	}
	p.Logf("twok %s in %s:\n%s", strings.Join(args, " "), p.name, out)
}

// get is a kubelet's probe.
func (p *pod) get(g get) (int, []byte) {
	p.Helper()
	scheme := cmp.Or(strings.ToLower(g.Scheme), "http")
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // as a kubelet
	}}
	address := p.here.Replace(fmt.Sprintf("0.0.0.0:%v", g.Port))
	resp, err := client.Get(scheme + "://" + address + g.Path)
	if err != nil {
		return 0, nil
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, nil
	}
	return resp.StatusCode, b
}

// passes says whether all probes of a kind do.
func (p *pod) passes(kind func(container) *probe) bool {
	p.Helper()
	n := 0
	for _, c := range slices.Concat(p.spec.InitContainers, p.spec.Containers) {
		if probe := kind(c); probe != nil {
			n++
			if code, _ := p.get(probe.HTTPGet); code != http.StatusOK {
				return false
			}
		}
	}
	if n == 0 {
		p.Fatalf("%s has no such probe", p.name)
	}
	return true
}

func ready(c container) *probe { return c.ReadinessProbe }
func alive(c container) *probe { return c.LivenessProbe }

// health is what the agent says.
func (p *pod) health() (h struct {
	Armed        bool
	Mode, Reason string
}) {
	p.Helper()
	if _, b := p.get(get{Path: "/health", Port: 7380}); b != nil {
		p.must(json.Unmarshal(b, &h))
	}
	return h
}
