package kubeadm

import (
	"errors"
	"fmt"
	"regexp"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"twok/internal/textfile"
)

// proxyAddress is the same on all nodes, because they share the ConfigMap kube-proxy.
const proxyAddress = "127.0.0.1:7445"

// server is where a kubeconfig leads.
type server struct {
	URL  string `json:"server"`
	Name string `json:"tls_server_name,omitempty"`
}

// proxyServer has the name that kubeadm puts into the certificate of every apiserver.
var proxyServer = server{URL: "https://" + proxyAddress, Name: "kubernetes"}

func (s server) isProxy() bool { return s.URL == proxyServer.URL }

func currentCluster(text []byte) (*clientcmdapi.Config, *clientcmdapi.Cluster, error) {
	config, err := clientcmd.Load(text)
	if err != nil {
		return nil, nil, err
	}
	current := config.Contexts[config.CurrentContext]
	if current == nil || config.Clusters[current.Cluster] == nil {
		return nil, nil, errors.New("it has no current context with a cluster")
	}
	return config, config.Clusters[current.Cluster], nil
}

func serverOf(kubeconfig []byte) (server, error) {
	_, cluster, err := currentCluster(kubeconfig)
	if err != nil {
		return server{}, err
	}
	return server{URL: cluster.Server, Name: cluster.TLSServerName}, nil
}

func readServer(path string) (server, error) {
	text, err := textfile.ReadBytes(path)
	if err != nil {
		return server{}, err
	}
	s, err := serverOf(text)
	if err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

var (
	serverLine = regexp.MustCompile(`(?m)^([ \t]*)server:.*?(\r?\n)`)
	nameLine   = regexp.MustCompile(`(?m)^[ \t]*tls-server-name:.*\n`)
)

// withServer returns a kubeconfig that leads to another server. It changes only those lines if it
// can, so that the way back gives the same bytes.
func withServer(kubeconfig []byte, to server) ([]byte, error) {
	config, cluster, err := currentCluster(kubeconfig)
	if err != nil {
		return nil, err
	}
	if at := serverLine.FindAllSubmatch(kubeconfig, -1); len(at) == 1 && len(config.Clusters) == 1 {
		indent := at[0][1]
		end := at[0][2]
		lines := fmt.Appendf(nil, "%sserver: %s%s", indent, to.URL, end)
		if to.Name != "" {
			lines = fmt.Appendf(lines, "%stls-server-name: %s%s", indent, to.Name, end)
		}
		edited := serverLine.ReplaceAllLiteral(nameLine.ReplaceAll(kubeconfig, nil), lines)
		if got, err := serverOf(edited); err == nil && got == to {
			return edited, nil
		}
	}
	cluster.Server = to.URL
	cluster.TLSServerName = to.Name
	return clientcmd.Write(*config)
}

func writeServer(path string, to server) error {
	text, err := textfile.ReadBytes(path)
	if err != nil {
		return err
	}
	text, err = withServer(text, to)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return rewrite(path, text)
}
