package lab

import (
	"context"
	"fmt"
	"io"
)

// APIServer is one kube-apiserver as its command line describes it. Every one that kubeadm has not
// set up gets its command line here.
type APIServer struct {
	Etcd    string // the client URL
	Address string // that it advertises
	// Cert is its own certificate, and Signer the one whose key signs service account tokens. Both
	// are paths as [Certificate.Write] takes them.
	Cert, Signer string
	Flags        []string // appended; if a flag is given twice, the last counts
}

// Command is the command line, its program first. A missing program is built or installed, with
// progress on log.
func (a APIServer) Command(ctx context.Context, log io.Writer) ([]string, error) {
	program, err := KubeAPIServer(ctx, log)
	return append([]string{
		program, "--etcd-servers", a.Etcd, "--advertise-address", a.Address,
		"--tls-cert-file", a.Cert + ".crt", "--tls-private-key-file", a.Cert + ".key",
		"--authorization-mode", "Node,RBAC", "--service-cluster-ip-range", "10.0.0.0/24",
		"--service-account-issuer", "https://kubernetes.invalid",
		"--service-account-key-file", a.Signer + ".crt",
		"--service-account-signing-key-file", a.Signer + ".key",
	}, a.Flags...), err
}

// Kubeconfig is one with a single context. cluster and user are the fields of each, in YAML and with
// commas between them.
func Kubeconfig(cluster, user string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: lab}}]
clusters: [{name: lab, cluster: {%s}}]
users: [{name: lab, user: {%s}}]
`, cluster, user)
}
