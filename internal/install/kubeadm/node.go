package kubeadm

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

// Where kubeadm puts its files.
const (
	adminKubeconfig = "/etc/kubernetes/admin.conf"
	manifestDir     = "/etc/kubernetes/manifests"
	kubeletConfig   = "/var/lib/kubelet/config.yaml"
	defaultCA       = "/etc/kubernetes/pki/ca.crt"
	rotatedCert     = "/var/lib/kubelet/pki/kubelet-client-current.pem"
)

var errNoNode = errors.New("this machine is no node of a kubeadm cluster: it has no " +
	install.KubeletKubeconfig)

// node is what kubeadm's files say of this machine.
type node struct {
	name string
	ca   string // the file with the cluster's CA
	// cert and key are the files of the kubelet's client certificate.
	cert, key string
	// stopsPodsFirst says that the kubelet ends etcd at a shutdown, before systemd stops the agent.
	stopsPodsFirst bool

	apiserver *staticPod // nil on a worker
	etcd      *localEtcd // nil there too, and if all members are on other machines
	// formerServer stands in for a formerAnnotation that is lost. It is nil unless Install has brought
	// the proxy, because before that nothing can have named it.
	formerServer *server
	// inPod says, by the service's name, which commands the shipped manifests and patches run here.
	inPod map[string]bool
}

// staticPod is a manifest's first container.
type staticPod struct {
	path    string
	name    string
	command []string
}

func (p staticPod) flag(name string) string { return flagOf(p.command, name) }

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

func (n node) isControlPlane() bool { return n.apiserver != nil }

// kubeconfig has the most rights that this node has.
func (n node) kubeconfig() string {
	if n.isControlPlane() {
		return adminKubeconfig
	}
	return install.KubeletKubeconfig
}

// apiserverAddress is HOST:PORT of a control-plane node's own apiserver.
func (n node) apiserverAddress() string {
	return net.JoinHostPort(n.apiserver.flag("advertise-address"), n.apiserverPort())
}

func (n node) apiserverPort() string { return cmp.Or(n.apiserver.flag("secure-port"), "6443") }

// readNode fails with errNoNode before `kubeadm init` or `join`, and after `kubeadm reset`.
func readNode() (n node, err error) {
	_, err = os.Stat(install.KubeletKubeconfig)
	if errors.Is(err, fs.ErrNotExist) {
		return n, ui.Hint(errNoNode, "run it on a node, after `kubeadm init` or `kubeadm join`; "+
			"beside another etcd run `twok service install agent`")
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
func (n *node) readIdentity() error {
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
	n.cert = cmp.Or(user.ClientCertificate, rotatedCert)
	n.key = cmp.Or(user.ClientKey, rotatedCert)
	rest, err := textfile.ReadBytes(n.cert)
	if err != nil {
		return err
	}
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			n.name = strings.TrimPrefix(cert.Subject.CommonName, "system:node:")
			return nil
		}
	}
	return fmt.Errorf("%s has no certificate", n.cert)
}

func (n *node) readKubeletConfig() error {
	ps, err := readProcesses()
	if err != nil {
		return err
	}
	settings, err := readKubeletSettings(ps.find("kubelet"))
	n.ca = settings.Authentication.X509.ClientCAFile
	n.stopsPodsFirst = settings.stopsPodsFirst()
	return err
}

func (n *node) readManifests() error {
	entries, err := os.ReadDir(manifestDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	n.inPod = map[string]bool{}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") || entry.IsDir() { // as a kubelet does
			continue
		}
		pod, err := readStaticPod(filepath.Join(manifestDir, entry.Name()))
		switch name := entry.Name(); {
		case name != "kube-apiserver.yaml" && name != "etcd.yaml":
			// A file that is no pod is the kubelet's to complain about.
			if command, isTwok := strings.CutPrefix(pod.name, "twok-"); isTwok {
				n.inPod[command] = true
			}
		case err != nil:
			return err
		case name == "etcd.yaml":
			n.etcd = etcdInPod(pod)
			n.inPod[install.Agent().Name] = path.Base(pod.command[0]) == "twok"
		default:
			n.apiserver = &pod
		}
	}
	return nil
}

func readStaticPod(file string) (staticPod, error) {
	text, err := textfile.ReadBytes(file)
	if err != nil {
		return staticPod{}, err
	}
	pod, err := parseStaticPod(text)
	if err != nil {
		return staticPod{}, fmt.Errorf("%s: %w", file, err)
	}
	pod.path = file
	return pod, nil
}

func parseStaticPod(text []byte) (staticPod, error) {
	var manifest struct {
		Metadata struct{ Name string }
		Spec     struct {
			Containers []struct{ Command, Args []string }
		}
	}
	if err := yaml.Unmarshal(text, &manifest); err != nil {
		return staticPod{}, err
	}
	pod := staticPod{name: manifest.Metadata.Name}
	if containers := manifest.Spec.Containers; len(containers) > 0 {
		pod.command = append(containers[0].Command, containers[0].Args...)
	}
	if len(pod.command) == 0 {
		return pod, errors.New("it has no container with a command")
	}
	return pod, nil
}
