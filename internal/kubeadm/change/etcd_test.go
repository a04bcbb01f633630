package change

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/kubeadm/facts"
	"twok/testing/lab"
)

const etcdManifest = `metadata:
  labels:
    component: etcd
spec:
  containers:
  - command:
    - etcd
    - --initial-cluster=a=https://192.0.2.1:2380
    name: etcd
  hostAliases:
  - hostnames:
    - etcd
`

func TestJoinOnlyManifest(t *testing.T) {
	const cluster, flag = "    - --initial-cluster=", "    - " + facts.JoinOnlyFlag + "\n"
	with := func(old, new string) string { return strings.Replace(etcdManifest, old, new, 1) }
	joins := with(cluster, flag+cluster)
	crlf := strings.NewReplacer("\n", "\r\n").Replace
	for text, want := range map[string]string{
		etcdManifest:       joins,
		crlf(etcdManifest): crlf(joins),
		with(cluster, "    - --initial-cluster-state=new\n"+cluster): joins,
		joins: "",
		with("    name:", "    env: [{name: "+facts.StateVariable+", value: existing}]\n    name:"): "",
		with(":2380", ":2380,b=https://192.0.2.2:2380"):                                             "",
		with("- etcd", "- /twok/twok"):                                                              "",
		with(cluster, "    - --config-file=etcd.yaml\n"+cluster):                                    "",
	} {
		if want == "" {
			want = text
		}
		if got, err := joinOnlyManifest([]byte(text)); err != nil || string(got) != want {
			t.Errorf("%s\nbecame\n%s%v", text, got, err)
		}
	}
	for want, text := range map[string]string{
		facts.StateVariable:     with("    name:", "    env: [{name: "+facts.StateVariable+", value: new}]\n    name:"),
		"one argument per line": "spec: {containers: [{command: [etcd]}]}",
	} {
		if _, err := joinOnlyManifest([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestJoinOnlyConfigurationThereAndBack(t *testing.T) {
	const local, list = "etcd:\n  local:\n    dataDir: /var/lib/etcd\n",
		"    - name: initial-cluster-state\n      value: existing\n"
	for text, added := range map[string]string{
		local: "    extraArgs:\n" + list,
		local + "    extraArgs:\n    - name: log-level\n      value: warn\n": list,
		"apiVersion: kubeadm.k8s.io/v1beta3\n" + local:                       "    extraArgs:\n      initial-cluster-state: existing\n",
		"etcd:\n  external:\n    endpoints:\n    - https://192.0.2.1:2379\n": "",
	} {
		on, err := configurationWithJoinOnly(text, true)
		if err != nil || on != text+added {
			t.Errorf("%s%v", on, err)
		}
		if off, err := configurationWithJoinOnly(on, false); err != nil || off != text {
			t.Errorf("came back as\n%s%v", off, err)
		}
	}
}

// The flag changes nothing for an etcd with data, and keeps one without from serving.
func TestEtcdWithTheEditedManifest(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		n := lab.NewNode(t, minor)
		file := filepath.Join(t.TempDir(), "etcd.yaml")
		must(os.WriteFile(file, []byte(strings.Replace(etcdManifest, "https://192.0.2.1:2380", n.PeerURL, 1)), 0o600))
		flags := func() []string {
			text, err := os.ReadFile(file)
			must(err)
			pod, err := facts.ParseStaticPod(text)
			must(err)
			return pod.Command[1:]
		}
		n.Start(flags()...)
		_, err := n.Serving().Put(t.Context(), "key", "value") // on an empty disk
		must(err)
		n.Kill()

		for _, want := range []bool{true, false} {
			if changed, err := WriteJoinOnly(file); changed != want || err != nil {
				t.Fatalf("changed is %t: %v", changed, err)
			}
		}
		n.Start(flags()...)
		if get, err := n.Serving().Get(t.Context(), "key"); err != nil || get.Count != 1 {
			t.Fatalf("with its data: %v, %v", get, err)
		}
		n.Kill()

		must(os.RemoveAll(filepath.Join(n.DataDir, "member")))
		n.Start(flags()...)
		lab.Until(t, "etcd to refuse the empty disk", func() bool {
			log, err := os.ReadFile(n.Log)
			return err == nil && strings.Contains(string(log), "cannot fetch cluster info")
		})
		if _, err := os.Stat(filepath.Join(n.DataDir, "member", "wal")); err == nil {
			t.Error("etcd has founded a cluster")
		}
	})
}
