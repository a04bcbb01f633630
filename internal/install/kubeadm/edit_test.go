package kubeadm

import (
	"net/netip"
	"strings"
	"testing"
)

const kubeconfigText = `apiVersion: v1
clusters:
- cluster:
    certificate-authority-data: AAAA
    server: https://[fd00::1]:6443
  name: default-cluster
contexts:
- context: {cluster: default-cluster, user: default-auth}
  name: default-context
current-context: default-context
kind: Config
users:
- name: default-auth # a comment
  user: {token: secret}
`

func TestKubeconfigThereAndBack(t *testing.T) {
	for name, text := range map[string]string{
		"plain":    kubeconfigText,
		"CRLF":     strings.ReplaceAll(kubeconfigText, "\n", "\r\n"),
		"own name": strings.Replace(kubeconfigText, "6443\n", "6443\n    tls-server-name: api.example\n", 1),
	} {
		former, err := serverOf([]byte(text))
		if err != nil {
			t.Fatal(name, err)
		}
		there, err := withServer([]byte(text), proxyServer)
		if got, _ := serverOf(there); err != nil || got != proxyServer {
			t.Errorf("%s: leads to %v: %v", name, got, err)
		}
		if back, err := withServer(there, former); err != nil || string(back) != text {
			t.Errorf("%s: came back as\n%s%v", name, back, err)
		}
	}
}

func TestKubeconfigInAnotherForm(t *testing.T) {
	const text = `{"kind": "Config", "current-context": "x",
		"contexts": [{"name": "x", "context": {"cluster": "two"}}],
		"clusters": [{"name": "one", "cluster": {"server": "https://one"}},
			{"name": "two", "cluster": {"server": "https://two"}}]}`
	edited, err := withServer([]byte(text), proxyServer)
	if got, _ := serverOf(edited); err != nil || got != proxyServer || !strings.Contains(string(edited), "https://one") {
		t.Errorf("%s%v", edited, err)
	}
	if _, err := withServer([]byte("kind: Config\n"), proxyServer); err == nil {
		t.Error("a kubeconfig without a cluster was taken")
	}
}

func TestManifestFlag(t *testing.T) {
	const manifest = `metadata:
  labels:
    component: kube-apiserver
spec:
  containers:
  - command:
    - kube-apiserver
    - --secure-port=6443
    name: kube-apiserver
`
	on, err := manifestWithFlag([]byte(manifest), true)
	if err != nil || !strings.Contains(string(on), "- kube-apiserver\n    - "+reconcilerFlag+"\n") {
		t.Fatalf("%s%v", on, err)
	}
	if again, err := manifestWithFlag(on, true); err != nil || string(again) != string(on) {
		t.Errorf("a second time:\n%s%v", again, err)
	}
	if off, err := manifestWithFlag(on, false); err != nil || string(off) != manifest {
		t.Errorf("came back as\n%s%v", off, err)
	}
	const lease = "--endpoint-reconciler-type=lease\n"
	kubespray := strings.Replace(manifest, "--secure-port=6443\n", lease, 1)
	on, err = manifestWithFlag([]byte(kubespray), true)
	if err != nil || !strings.Contains(string(on), lease+"    - "+reconcilerFlag+"\n") {
		t.Fatalf("%s%v", on, err)
	}
	if off, err := manifestWithFlag(on, false); err != nil || string(off) != kubespray {
		t.Errorf("came back as\n%s%v", off, err)
	}
	for want, text := range map[string]string{
		"it has --endpoint-reconciler-type=master-count": strings.Replace(manifest,
			"--secure-port=6443", "--endpoint-reconciler-type=master-count", 1),
		"one word on each line": "spec: {containers: [{command: [kube-apiserver]}]}",
	} {
		if _, err := manifestWithFlag([]byte(text), true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestClusterConfigurationThereAndBack(t *testing.T) {
	const list = "  - name: endpoint-reconciler-type\n    value: none\n"
	for text, want := range map[string]string{
		"apiServer: {}\napiVersion: kubeadm.k8s.io/v1beta4\ncertificateValidityPeriod: 8760h0m0s\n":     list,
		"apiServer:\n  extraArgs:\n  - name: v\n    value: \"2\"\napiVersion: kubeadm.k8s.io/v1beta4\n": list,
		"apiServer:\n  extraArgs:\n  - name: endpoint-reconciler-type\n    value: lease\n":              "lease\n" + list,
		"apiServer:\n  certSANs:\n  - x\napiVersion: kubeadm.k8s.io/v1beta3\n":                          "    endpoint-reconciler-type: none\n",
	} {
		on, err := configurationWithFlag(text, true)
		if err != nil || !strings.Contains(on, want) {
			t.Errorf("%s%v", on, err)
		}
		if off, err := configurationWithFlag(on, false); err != nil || off != text {
			t.Errorf("came back as\n%s%v", off, err)
		}
	}
}

func TestOutgoingConnections(t *testing.T) {
	const rest = " 00000000:00000000 00:00000000 00000000 0 0 "
	got := parseOutgoing("  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt uid timeout inode\n" +
		"0: 0100007F:1D15 00000000:0000 0A" + rest + "1\n" +
		"1: 0100007F:1D15 0100007F:9C40 01" + rest + "2\n" + // accepted
		"2: 0100007F:9C40 0100007F:1D15 01" + rest + "3\n" +
		"3: 0100007F:9C41 0100007F:1D15 06" + rest + "4\n" + // closed
		"0: 000000FD000000000000000002000000:9C42 000000FD000000000000000001000000:192B 01" + rest + "5\n" +
		"1: 0000000000000000FFFF00000200000A:9C43 0000000000000000FFFF00000100000A:192B 01" + rest + "6\n")
	want := map[string]string{"3": proxyAddress, "5": "[fd00::1]:6443", "6": "10.0.0.1:6443"}
	for inode, address := range want {
		if got[inode] != netip.MustParseAddrPort(address) {
			t.Errorf("socket %s leads to %v, want %s", inode, got[inode], address)
		}
	}
	if len(got) != len(want) {
		t.Errorf("got %v", got)
	}
}
