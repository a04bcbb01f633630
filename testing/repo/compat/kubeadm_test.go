package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

const (
	kubeadmState     = "/var/lib/twok-kubeadm/state.json"
	discoveredFile   = "/var/lib/twok-proxy/discovered-7445.json"
	reportAnnotation = "twok/kubeadm"
	formerAnnotation = "twok/former-server"
	watcherHealth    = "http://127.0.0.1:7383"
)

// changedObjects are those that twok kubeadm changes, by their files in a stored node.
var changedObjects = map[string]string{
	"node.json":           nodesPath + "/a",
	"kube-proxy.json":     configMapsPath + "/kube-proxy",
	"kubeadm-config.json": configMapsPath + "/kubeadm-config",
	"service.json":        servicesPath + "/kubernetes",
}

// nodeReport is the annotation of a watcher.
type nodeReport struct {
	MachineID string `json:"machine_id"`
	Endpoints string
	Failed    []string
}

func (n *node) parseReport(text []byte) (r nodeReport) {
	if len(text) > 0 {
		check(n, json.Unmarshal(text, &r))
	}
	return r
}

// awaitReport returns the annotation of a as soon as it has one of these phases of --endpoints.
func (n *node) awaitReport(phases ...string) (text []byte) {
	n.Helper()
	lab.Eventually(n, fmt.Sprint("the watcher reports ", phases), func(context.Context) error {
		text = n.api.annotation(nodesPath+"/a", reportAnnotation)
		if !slices.Contains(phases, n.parseReport(text).Endpoints) {
			return fmt.Errorf("it reports %q", text)
		}
		return nil
	})
	return text
}

// kubeadm returns what a command prints with --json. Only a check may fail.
func (n *node) kubeadm(command string, args ...string) []byte {
	n.Helper()
	if command == "check" || command == "watch" {
		return printed(n, nodeTwok, nil, "kubeadm "+command, args...)
	}
	return output(n, "/",
		append([]string{nodeTwok, "kubeadm", command, "--json", "--wait", "1m"}, args...)...)
}

// files are those that twok kubeadm writes or changes, by their paths.
func (n *node) files() map[string]string {
	files := map[string]string{}
	for _, pattern := range []string{kubeletConf, manifestFile, "/etc/twok/*",
		"/etc/systemd/system/twok-*", "/var/lib/twok-*/*.json"} {
		for _, file := range must(filepath.Glob(pattern))(n) {
			files[file] = string(must(os.ReadFile(file))(n))
		}
	}
	return files
}

// keep stores the node's files and the cluster's objects.
func (n *node) keep(s surface, phase string) {
	for file, text := range n.files() {
		write(n, filepath.Join("stored", phase, "files", file), []byte(text))
	}
	for file, at := range changedObjects {
		write(n, filepath.Join("stored", phase, file), n.api.get(at))
	}
	s.addJSON(n, "kubeadm state.json", must(os.ReadFile(kubeadmState))(n))
	s.addJSON(n, reportAnnotation, n.api.annotation(changedObjects["node.json"], reportAnnotation))
	s.addJSON(n, "kubeadm "+formerAnnotation,
		n.api.annotation(changedObjects["kube-proxy.json"], formerAnnotation))
}

// tour installs twok, takes --endpoints through each phase, and removes twok. It writes the
// directory stored, and the surface that it saw.
func (n *node) tour() {
	s := surface{}
	s.addJSON(n, "twok kubeadm install", n.kubeadm("install", "--endpoints"))
	n.api.setReport("b", n.awaitReport("publishing"))
	lab.Until(n, "kube-proxy gets the proxy", func() bool {
		return len(n.api.annotation(changedObjects["kube-proxy.json"], formerAnnotation)) > 0
	})
	n.keep(s, "publishing")

	// The watcher does not overrule another value of its flag.
	check(n, lab.Replace(manifestFile, []byte(manifest+"    - --endpoint-reconciler-type=master-count\n")))
	n.api.publishOther()
	n.awaitReport("failed")
	check(n, lab.Replace(manifestFile, []byte(manifest)))
	n.keep(s, "failed")

	n.kubeadm("install")
	n.awaitReport("on")
	n.keep(s, "on")
	s.addRoutes(n, "kubeadm", watcherHealth)
	s.addJSON(n, "twok kubeadm check", n.kubeadm("check"))
	s.addJSON(n, "twok kubeadm watch", n.kubeadm("watch", "--check"))
	n.api.setReport("b", nil)
	s.addJSON(n, "twok kubeadm remove", n.kubeadm("remove"))
	writeSurface(n, ".", s)
}

// tourKubeadm adds to s what twok kubeadm shows, and stores the node in each phase.
func tourKubeadm(t *testing.T, twok string, s surface, stored string) {
	dir := t.TempDir()
	onNode(t, "tour", twok, dir)
	maps.Copy(s, readSurface(t, dir))
	check(t, os.RemoveAll(stored))
	check(t, os.CopyFS(stored, os.DirFS(filepath.Join(dir, "stored"))))
}

// ofKubeadm says whether a fact is for the tour of a node, which needs root.
func ofKubeadm(fact string) bool { return strings.Contains(fact, "kubeadm") }

// The routes, metrics and JSON fields of twok kubeadm only grow.
func TestKubeadmOutputs(t *testing.T) {
	t.Parallel()
	lab.Long(t)
	now, structs := surface{}, declaredStructs(t, checkout(t))
	tourKubeadm(t, lab.Twok(t), now, t.TempDir())
	promised := readSurface(t, releasedDir)
	maps.DeleteFunc(promised, func(fact string, _ bool) bool { return !ofKubeadm(fact) })
	compareOutputs(t, promised, now, structs)
}

// Today's program takes over a node that a release has installed, in each phase of --endpoints.
func TestStoredNode(t *testing.T) {
	t.Parallel()
	lab.Long(t)
	eachReleaseWith(t, "kubeadm", func(t *testing.T, dir string) {
		for _, phase := range find(t, dir, "stored", "kubeadm", "*") {
			t.Run(filepath.Base(phase), func(t *testing.T) { onNode(t, "upgrade", lab.Twok(t), phase) })
		}
	})
}

// upgrade puts today's program on the stored node of the working directory. The program reads the
// reports, writes the state and its own report again with every field, and takes back every change.
func (n *node) upgrade() {
	filesBefore, objectsBefore := n.files(), n.objects()
	n.restore()
	state := must(os.ReadFile(kubeadmState))(n)
	report := n.api.annotation(nodesPath+"/a", reportAnnotation)
	stored := n.parseReport(report)
	n.api.setReport("b", report)
	n.expectFailedAtOther(stored.Failed)

	n.api.setReport("a", nil)
	discovered := n.moveDiscovered()
	for _, unit := range append(find(n, "/etc/systemd/system/twok-*"), "kubelet.service") {
		check(n, n.manager.restartUnit(filepath.Base(unit)))
	}
	awaitOK(n, watcherHealth+"/livez")
	n.expectDiscovered(discovered)
	again := n.parseReport(n.awaitReport(stored.Endpoints))
	if again.MachineID != stored.MachineID || !slices.Contains(again.Failed, "etcd") { // the node has none
		n.Errorf("the report %s is written again as %+v", report, again)
	}

	// Only a failed restart waits for a person. Otherwise the stored report of b lets it happen.
	n.api.publishOther()
	if stored.Endpoints != "failed" {
		n.awaitReport("on")
	}
	n.kubeadm("install")
	n.api.setReport("b", n.awaitReport("publishing", "on"))
	n.awaitReport("on")
	state = bytes.Replace(state, []byte(`"`+stored.Endpoints+`"`), []byte(`"on"`), 1)
	intact(n.T, kubeadmState, state, must(os.ReadFile(kubeadmState))(n))

	n.api.setReport("b", nil)
	n.kubeadm("remove")
	if files := n.files(); !maps.Equal(files, filesBefore) {
		n.Errorf("after the removal the files are %q, and they were %q", files, filesBefore)
	}
	if objects := n.objects(); !maps.Equal(objects, objectsBefore) {
		n.Errorf("after the removal the objects are %q, and they were %q", objects, objectsBefore)
	}
}

// restore takes the files and the objects of the working directory.
func (n *node) restore() {
	check(n, filepath.WalkDir("files", func(file string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		to := strings.TrimPrefix(file, "files")
		check(n, os.MkdirAll(filepath.Dir(to), 0o755))
		return lab.Replace(to, must(os.ReadFile(file))(n))
	}))
	for file, at := range changedObjects {
		n.api.put(path.Dir(at), must(os.ReadFile(file))(n))
	}
}

// objects are the values in changedObjects, without their versions.
func (n *node) objects() map[string]string {
	all := map[string]string{}
	for file, at := range changedObjects {
		for field, value := range values(n.T, n.api.get(at)) {
			if field != ".metadata.resourceVersion" {
				all[file+field] = value
			}
		}
	}
	return all
}

// expectFailedAtOther demands that twok kubeadm check names the checks that b reports.
func (n *node) expectFailedAtOther(failed []string) {
	type result struct{ Name, Detail string }
	var seen struct{ Checks []result }
	out := n.kubeadm("check")
	check(n, json.Unmarshal(out, &seen))
	namesThem := func(r result) bool {
		return r.Name == "nodes" && strings.Contains(r.Detail, strings.Join(failed, ", "))
	}
	if len(failed) == 0 || !slices.ContainsFunc(seen.Checks, namesThem) {
		n.Errorf("b reports that %q fail, and the check says %s", failed, out)
	}
}

var (
	discoveredServer = regexp.MustCompile(`"address":"[^"]*"(,"unlisted_at":\d+)?`)
	unlistedAt       = regexp.MustCompile(`"unlisted_at":\d+`)
)

// moveDiscovered gives the proxy's stored servers a port that nothing else names, and a time that
// has not expired. It returns their fields.
func (n *node) moveDiscovered() []string {
	text := strings.ReplaceAll(n.files()[discoveredFile], ":6443", ":6444")
	hourAgo := time.Now().Add(-time.Hour).Unix()
	text = unlistedAt.ReplaceAllString(text, fmt.Sprint(`"unlisted_at":`, hourAgo))
	write(n, discoveredFile, []byte(text))
	return discoveredServer.FindAllString(text, -1)
}

// expectDiscovered demands that the proxy keeps these servers when it adds those of the Endpoints.
func (n *node) expectDiscovered(servers []string) {
	var again string
	lab.Until(n, "the proxy stores what it discovers", func() bool {
		again = n.files()[discoveredFile]
		return strings.Contains(again, ":6443")
	})
	isLost := func(server string) bool { return !strings.Contains(again, server) }
	if len(servers) == 0 || slices.ContainsFunc(servers, isLost) {
		n.Errorf("the discovered servers %q are written again as %s", servers, again)
	}
}
