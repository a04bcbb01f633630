package facts

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"twok/internal/install"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// ProxyKubeconfig is admin.conf with the proxy as its server. The watcher keeps it up to date.
const ProxyKubeconfig = "/run/twok-kubeadm/admin.conf"

// Where kubeadm puts its files.
const (
	AdminKubeconfig = "/etc/kubernetes/admin.conf"
	manifestDir     = "/etc/kubernetes/manifests"
	kubeletConfig   = "/var/lib/kubelet/config.yaml"
	defaultCA       = "/etc/kubernetes/pki/ca.crt"
	rotatedCert     = "/var/lib/kubelet/pki/kubelet-client-current.pem"
)

// ErrNoNode says that this machine has no kubeconfig of a kubelet.
var ErrNoNode = errors.New("this machine is not a node of a kubeadm cluster: it has no " +
	install.KubeletKubeconfig)

// Node is what kubeadm's files say of this machine.
type Node struct {
	Name string
	CA   string // the file with the cluster's CA
	// Cert and key are the files of the kubelet's client certificate.
	Cert, Key string
	// StopsPodsFirst says that the kubelet ends etcd at a shutdown, before systemd stops the agent.
	StopsPodsFirst bool

	APIServer *StaticPod // nil on a worker
	Etcd      *LocalEtcd // nil there too, and if all members are on other machines
	// formerServer stands in for a FormerAnnotation that is lost. It is nil unless Install has brought
	// the proxy, because before that nothing can have named it.
	formerServer *Server
	// InPod says, by the service's name, which commands the shipped manifests and patches run here.
	InPod map[string]bool
}

// StaticPod is a manifest's first container.
type StaticPod struct {
	Path    string
	name    string
	Command []string
	Env     map[string]string
}

// Flag is the last value of a flag of the pod's command, or nothing.
func (p StaticPod) Flag(name string) string { return flagOf(p.Command, name) }

// flagOf is the last value of a flag that takes one, or nothing.
func flagOf(command []string, name string) (value string) {
	for i, arg := range command {
		if v, ok := strings.CutPrefix(arg, "--"+name+"="); ok {
			value = v
		} else if arg == "--"+name && i+1 < len(command) {
			value = command[i+1]
		}
	}
	return value
}

// IsControlPlane says whether the node has a manifest of an apiserver.
func (n Node) IsControlPlane() bool { return n.APIServer != nil }

// kubeconfig has the most rights that this node has.
func (n Node) kubeconfig() string {
	if n.IsControlPlane() {
		return AdminKubeconfig
	}
	return install.KubeletKubeconfig
}

// APIServerAddress is HOST:PORT of a control-plane node's own apiserver.
func (n Node) APIServerAddress() string {
	return net.JoinHostPort(n.APIServer.Flag("advertise-address"), n.APIServerPort())
}

// APIServerPort is that of a control-plane node's own apiserver.
func (n Node) APIServerPort() string { return cmp.Or(n.APIServer.Flag("secure-port"), "6443") }

// ReadNode fails with ErrNoNode before `kubeadm init` or `join`, and after `kubeadm reset`.
func ReadNode() (n Node, err error) {
	_, err = os.Stat(install.KubeletKubeconfig)
	if errors.Is(err, fs.ErrNotExist) {
		return n, ui.Hint(ErrNoNode, "run it on a node, after `kubeadm init` or `kubeadm join`; "+
			"for any other etcd, run `twok service install agent`")
	}
	if err := n.readIdentity(); err != nil {
		if errors.Is(err, fs.ErrPermission) {
			return n, ui.Hint(err, "run it with sudo")
		}
		return n, fmt.Errorf("the kubelet's identity in %s: %w", install.KubeletKubeconfig, err)
	}
	if err := n.readKubeletConfig(); err != nil {
		return n, err
	}
	return n, n.readManifests()
}

// readIdentity takes the node's name from the kubelet's certificate, whatever the host name is.
func (n *Node) readIdentity() error {
	text, err := textfile.ReadBytes(install.KubeletKubeconfig)
	if err != nil {
		return err
	}
	config, err := clientcmd.Load(text)
	if err != nil {
		return err
	}
	current := config.Contexts[config.CurrentContext]
	if current == nil || config.AuthInfos[current.AuthInfo] == nil {
		return errors.New("it has no current context with a user")
	}
	user := config.AuthInfos[current.AuthInfo]
	n.Cert = cmp.Or(user.ClientCertificate, rotatedCert)
	n.Key = cmp.Or(user.ClientKey, rotatedCert)
	rest, err := textfile.ReadBytes(n.Cert)
	if err != nil {
		return err
	}
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			n.Name = strings.TrimPrefix(cert.Subject.CommonName, "system:node:")
			return nil
		}
	}
	return fmt.Errorf("%s has no certificate", n.Cert)
}

func (n *Node) readKubeletConfig() error {
	ps, err := ReadProcesses()
	if err != nil {
		return err
	}
	settings, err := readKubeletSettings(ps.Find("kubelet"))
	n.CA = settings.Authentication.X509.ClientCAFile
	n.StopsPodsFirst = settings.stopsPodsFirst()
	return err
}

func (n *Node) readManifests() error {
	entries, err := os.ReadDir(manifestDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	n.InPod = map[string]bool{}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") || entry.IsDir() { // as a kubelet does
			continue
		}
		pod, err := readStaticPod(filepath.Join(manifestDir, entry.Name()))
		switch name := entry.Name(); {
		case name != "kube-apiserver.yaml" && name != "etcd.yaml":
			// A file that is no pod is the kubelet's to complain about.
			if command, isTwok := strings.CutPrefix(pod.name, "twok-"); isTwok {
				n.InPod[command] = true
			}
		case err != nil:
			return err
		case name == "etcd.yaml":
			n.Etcd = etcdInPod(pod)
			n.InPod[install.Agent().Name] = path.Base(pod.Command[0]) == "twok"
		default:
			n.APIServer = &pod
		}
	}
	return nil
}

func readStaticPod(file string) (StaticPod, error) {
	text, err := textfile.ReadBytes(file)
	if err != nil {
		return StaticPod{}, err
	}
	pod, err := ParseStaticPod(text)
	if err != nil {
		return StaticPod{}, fmt.Errorf("%s: %w", file, err)
	}
	pod.Path = file
	return pod, nil
}

// ParseStaticPod fails for a manifest whose first container has no command.
func ParseStaticPod(text []byte) (StaticPod, error) {
	var manifest struct {
		Metadata struct{ Name string }
		Spec     struct {
			Containers []struct {
				Command, Args []string
				Env           []struct{ Name, Value string }
			}
		}
	}
	if err := yaml.Unmarshal(text, &manifest); err != nil {
		return StaticPod{}, err
	}
	pod := StaticPod{name: manifest.Metadata.Name, Env: map[string]string{}}
	if containers := manifest.Spec.Containers; len(containers) > 0 {
		pod.Command = append(containers[0].Command, containers[0].Args...)
		for _, variable := range containers[0].Env {
			pod.Env[variable.Name] = variable.Value
		}
	}
	if len(pod.Command) == 0 {
		return pod, errors.New("it has no container with a command")
	}
	return pod, nil
}

// Role is control-plane or worker.
func (n Node) Role() string {
	if n.IsControlPlane() {
		return "control-plane"
	}
	return "worker"
}
