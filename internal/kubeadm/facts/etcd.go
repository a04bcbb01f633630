package facts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/pair/clientport"
)

// LocalEtcd is the member of the cluster's etcd that runs on this node.
type LocalEtcd struct {
	DataDir string
	port    clientport.Config // without a URL while one on the host is down
	OnHost  bool              // and not in kubeadm's static pod
	Name    string            // of one that runs on the host
	Founds  bool              // see StaticPod.Founds
	// HasStateVariable says that its manifest has StateVariable, as from a patch of kubeadm.
	HasStateVariable bool
}

// etcd's manifest, and the flag with which etcd founds no cluster on an empty disk.
const (
	EtcdManifest = manifestDir + "/etcd.yaml"
	StateName    = "initial-cluster-state"
	JoinOnlyFlag = "--" + StateName + "=existing"
	// StateVariable makes etcd exit if it has the flag too.
	StateVariable = "ETCD_INITIAL_CLUSTER_STATE"
)

// Founds says whether this is an etcd that would make a new cluster of itself on an empty disk.
// kubeadm writes such a manifest on the first node, and at an upgrade on each.
func (p StaticPod) Founds() bool {
	state := cmp.Or(p.Flag(StateName), p.Env[StateVariable])
	return path.Base(p.Command[0]) == "etcd" && p.Flag("config-file") == "" &&
		!strings.Contains(p.Flag("initial-cluster"), ",") && state != "existing"
}

// etcdInPod uses the certificate that kubeadm also makes valid for clients.
func etcdInPod(pod StaticPod) *LocalEtcd {
	url, _, _ := strings.Cut(pod.Flag("listen-client-urls"), ",")
	_, hasVariable := pod.Env[StateVariable]
	return &LocalEtcd{DataDir: pod.Flag("data-dir"), port: clientport.Config{URLs: []string{url},
		Cert: pod.Flag("cert-file"), Key: pod.Flag("key-file"), CA: pod.Flag("trusted-ca-file")},
		Founds: pod.Founds(), HasStateVariable: hasVariable}
}

// etcdOf is how an apiserver reaches its etcd.
func etcdOf(apiserver StaticPod) clientport.Config {
	return clientport.Config{URLs: strings.Split(apiserver.Flag("etcd-servers"), ","),
		Cert: apiserver.Flag("etcd-certfile"), Key: apiserver.Flag("etcd-keyfile"),
		CA: apiserver.Flag("etcd-cafile")}
}

// overridesOf are the other clusters of etcd in which an apiserver keeps some resources, such as
// Kubespray's for events.
func overridesOf(apiserver StaticPod) (ports []clientport.Config) {
	for override := range strings.SplitSeq(apiserver.Flag("etcd-servers-overrides"), ",") {
		if _, servers, found := strings.Cut(override, "#"); found {
			port := etcdOf(apiserver)
			port.URLs = strings.Split(servers, ";")
			ports = append(ports, port)
		}
	}
	return ports
}

// etcdOnHost finds a member that the apiserver uses, as Kubespray installs it. Another etcd of this
// machine, such as one for events, is not it. One that is down is known by its agent or its leader.
func etcdOnHost(ctx context.Context, apiserver StaticPod) (*LocalEtcd, error) {
	port := etcdOf(apiserver)
	running, err := etcdprocess.FindAll(ctx)
	if err != nil {
		return nil, err
	}
	for _, etcd := range running {
		own := slices.Concat(etcd.Flags.ClientURLs, etcdsettings.Of(etcd).Client.Listen)
		isOwn := func(url string) bool { return slices.Contains(own, url) }
		if i := slices.IndexFunc(port.URLs, isOwn); i >= 0 {
			port.URLs = port.URLs[i : i+1]
			return &LocalEtcd{DataDir: etcd.DataDir, port: port, OnHost: true,
				Name: etcd.Flags.Name}, nil
		}
	}
	for _, svc := range []install.Service{install.Agent(), install.Leader()} {
		dir, err := svc.Setting("data-dir")
		if err != nil {
			return nil, err
		}
		isAnother := func(etcd etcdprocess.Local) bool { return etcd.DataDir == dir }
		if svc.IsInstalled() && dir != "" && !slices.ContainsFunc(running, isAnother) {
			return &LocalEtcd{DataDir: dir, OnHost: true}, nil
		}
	}
	return nil, nil
}

func (e LocalEtcd) ask(ctx context.Context) (a etcdapi.Answer, err error) {
	if len(e.port.URLs) == 0 {
		return a, fmt.Errorf("no etcd is running with the data directory %s", e.DataDir)
	}
	answers, err := e.port.Survey(ctx)
	if err == nil {
		err = answers[0].Err
	}
	if err == nil && len(answers[0].Members) == 0 {
		err = errors.New("it is a learner")
	}
	if err != nil {
		return a, fmt.Errorf("etcd at %s: %w", e.port.URLs[0], err)
	}
	return answers[0], nil
}

func (e LocalEtcd) survey(ctx context.Context) (voters int, leads bool, err error) {
	a, err := e.ask(ctx)
	for _, m := range a.Members {
		if !m.Learner {
			voters++
		}
	}
	return voters, err == nil && a.Leader == a.Member, err
}

// Votes fails unless the member is a voter, and has a leader.
func (e LocalEtcd) Votes(ctx context.Context) error {
	a, err := e.ask(ctx)
	if err == nil && a.Leader == 0 {
		return errors.New("it has no leader")
	}
	return err
}

// FindEtcd says how a control-plane node reaches the cluster's etcd: at its own member if it has
// one, and else as its apiserver does.
func FindEtcd(ctx context.Context) (port clientport.Config, isLocal bool, err error) {
	n, err := ReadNode()
	if err == nil && !n.IsControlPlane() {
		err = errors.New("this node has no kube-apiserver manifest")
	}
	if err == nil && n.Etcd == nil {
		n.Etcd, err = etcdOnHost(ctx, *n.APIServer)
	}
	switch {
	case err != nil:
		return port, false, err
	case n.Etcd == nil:
		return etcdOf(*n.APIServer), false, nil
	case len(n.Etcd.port.URLs) == 0:
		return port, true, fmt.Errorf("no etcd is running with the data directory %s", n.Etcd.DataDir)
	}
	return n.Etcd.port, true, nil
}
