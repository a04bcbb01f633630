package change

import (
	"strings"
	"testing"

	"twok/internal/kubeadm/facts"
)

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
	if err != nil || !strings.Contains(string(on), "- kube-apiserver\n    - "+facts.ReconcilerFlag+"\n") {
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
	if err != nil || !strings.Contains(string(on), lease+"    - "+facts.ReconcilerFlag+"\n") {
		t.Fatalf("%s%v", on, err)
	}
	if off, err := manifestWithFlag(on, false); err != nil || string(off) != kubespray {
		t.Errorf("came back as\n%s%v", off, err)
	}
	for want, text := range map[string]string{
		"it has --endpoint-reconciler-type=master-count": strings.Replace(manifest,
			"--secure-port=6443", "--endpoint-reconciler-type=master-count", 1),
		"one argument per line": "spec: {containers: [{command: [kube-apiserver]}]}",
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
		"apiServer:\n  extraArgs:\n  - mergeMethod: append\n    name: v\n    value: x\n":                list,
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
