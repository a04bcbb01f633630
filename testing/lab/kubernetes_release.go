package lab

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// The releases of Kubernetes that testing/tools pins. A test upgrades from the former one.
const (
	currentKubernetes = "1.37"
	formerKubernetes  = "1.36"
)

// packagedKubernetes needs no compiler, which would take a quarter of an hour for one release.
var packagedKubernetes = prebuilt{
	name: "kubernetes", version: "1.34.3", variable: "TWOK_KUBERNETES_DIR",
	packages: []string{"kubernetes-server", "kubernetes-node", "kubernetes-client"},
	programs: []string{
		"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy",
		"kubeadm", "kubectl",
	},
}

// KubeAPIServer returns the path of kube-apiserver. The other programs of Kubernetes are in the same
// directory: the one that TWOK_KUBERNETES_DIR names, else that of TWOK_KUBERNETES_RELEASE.
func KubeAPIServer(ctx context.Context, log io.Writer) (string, error) {
	return kubernetesProgram(ctx, log, "kube-apiserver")
}

// Kubeadm returns the path of the kubeadm beside [KubeAPIServer].
func Kubeadm(ctx context.Context, log io.Writer) (string, error) {
	return kubernetesProgram(ctx, log, "kubeadm")
}

// Kubectl returns the path of the kubectl beside [KubeAPIServer].
func Kubectl(ctx context.Context, log io.Writer) (string, error) {
	return kubernetesProgram(ctx, log, "kubectl")
}

// FormerKubeadm returns the path of the kubeadm from which a test upgrades.
func FormerKubeadm(ctx context.Context, log io.Writer) (string, error) {
	return builtKubernetes(ctx, log, formerKubernetes, "kubeadm")
}

func kubernetesProgram(ctx context.Context, log io.Writer, program string) (string, error) {
	release := cmp.Or(os.Getenv("TWOK_KUBERNETES_RELEASE"), currentKubernetes)
	switch {
	case release == "packaged" || os.Getenv(packagedKubernetes.variable) != "":
		return packagedKubernetes.get(ctx, log, program)
	case release != currentKubernetes && release != formerKubernetes:
		return "", fmt.Errorf("TWOK_KUBERNETES_RELEASE=%s: choose %s, %s or packaged",
			release, currentKubernetes, formerKubernetes)
	}
	return builtKubernetes(ctx, log, release, program)
}

func builtKubernetes(ctx context.Context, log io.Writer, release, program string) (string, error) {
	const set = " -X k8s.io/component-base/version."
	apiserver, err := path(ctx, Tool{
		Name: "kube-apiserver", Module: "kubernetes-" + release, Pins: "k8s.io/kubernetes",
		Package: "tool", VersionArgs: "--version",
		Ldflags: "-s -w" + set + "gitMajor=1" + set + "gitMinor=" + strings.TrimPrefix(release, "1.") +
			set + "gitVersion=v",
	}, log)
	if err != nil {
		return "", err
	}
	return filepath.Join(filepath.Dir(apiserver), program), nil
}

// KubernetesVersion asks [KubeAPIServer] for its release ("v1.37.3") and its minor number (37).
func KubernetesVersion(ctx context.Context, log io.Writer) (version string, minor int, err error) {
	program, err := KubeAPIServer(ctx, log)
	if err != nil {
		return "", 0, err
	}
	out, err := command(ctx, "", program, "--version")
	if err != nil {
		return "", 0, err
	}
	version = strings.TrimPrefix(string(bytes.TrimSpace(out)), "Kubernetes ")
	if _, err := fmt.Sscanf(version, "v1.%d.", &minor); err != nil {
		return "", 0, fmt.Errorf("%s --version says %q: %w", program, out, err)
	}
	return version, minor, nil
}
