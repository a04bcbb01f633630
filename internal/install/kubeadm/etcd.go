package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/kube"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/clientport"
)

// localEtcd is the member of the cluster's etcd that runs on this node.
type localEtcd struct {
	dataDir string
	port    clientport.Config // without a URL while one on the host is down
	onHost  bool              // and not in kubeadm's static pod
	name    string            // of one that runs on the host
}

// etcdInPod uses the certificate that kubeadm also makes valid for clients.
func etcdInPod(pod staticPod) *localEtcd {
	url, _, _ := strings.Cut(pod.flag("listen-client-urls"), ",")
	return &localEtcd{dataDir: pod.flag("data-dir"), port: clientport.Config{URLs: []string{url},
		Cert: pod.flag("cert-file"), Key: pod.flag("key-file"), CA: pod.flag("trusted-ca-file")}}
}

// etcdOf is how an apiserver reaches its etcd.
func etcdOf(apiserver staticPod) clientport.Config {
	return clientport.Config{URLs: strings.Split(apiserver.flag("etcd-servers"), ","),
		Cert: apiserver.flag("etcd-certfile"), Key: apiserver.flag("etcd-keyfile"),
		CA: apiserver.flag("etcd-cafile")}
}

// overridesOf are the other clusters of etcd in which an apiserver keeps some resources, such as
// Kubespray's for events.
func overridesOf(apiserver staticPod) (ports []clientport.Config) {
	for override := range strings.SplitSeq(apiserver.flag("etcd-servers-overrides"), ",") {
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
func etcdOnHost(ctx context.Context, apiserver staticPod) (*localEtcd, error) {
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
			return &localEtcd{dataDir: etcd.DataDir, port: port, onHost: true,
				name: etcd.Flags.Name}, nil
		}
	}
	for _, svc := range []install.Service{install.Agent(), install.Leader()} {
		dir, err := svc.Setting("data-dir")
		if err != nil {
			return nil, err
		}
		isAnother := func(etcd etcdprocess.Local) bool { return etcd.DataDir == dir }
		if svc.IsInstalled() && dir != "" && !slices.ContainsFunc(running, isAnother) {
			return &localEtcd{dataDir: dir, onHost: true}, nil
		}
	}
	return nil, nil
}

func (e localEtcd) countVoters(ctx context.Context) (voters int, err error) {
	if len(e.port.URLs) == 0 {
		return 0, fmt.Errorf("no etcd runs on %s", e.dataDir)
	}
	answers, err := e.port.Survey(ctx)
	if err == nil {
		err = answers[0].Err
	}
	if err == nil && len(answers[0].Members) == 0 {
		err = errors.New("it is a learner")
	}
	if err != nil {
		return 0, fmt.Errorf("etcd at %s: %w", e.port.URLs[0], err)
	}
	for _, m := range answers[0].Members {
		if !m.Learner {
			voters++
		}
	}
	return voters, nil
}

// voter is one of an etcd that kubeadm does not run. Its machine may be no node, so its agent is
// seen by its report in etcd.
type voter struct {
	name  string
	agent *agentreport.Report // nil: it has none
}

// readVoters takes the first answer, so that a lost member does not hold the watcher up.
func readVoters(ctx context.Context, port clientport.Config) ([]voter, error) {
	if port.URLs[0] == "" {
		return nil, errors.New("the apiserver's manifest has no --etcd-servers")
	}
	ctx, cancel := context.WithTimeout(ctx, kube.RequestTimeout)
	defer cancel()
	dialer, urls, err := port.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	voters, _, err := etcdapi.First(ctx, urls, func(ctx context.Context, url string) ([]voter, error) {
		c, err := dialer.Client(url)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		voters, err := votersAt(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", url, err)
		}
		return voters, nil
	})
	return voters, err
}

func votersAt(ctx context.Context, c *clientv3.Client) (voters []voter, err error) {
	list, err := c.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	members := slices.DeleteFunc(etcdapi.Listed(list.Members),
		func(m etcdapi.Member) bool { return m.Learner })
	var reports map[string]agentreport.Report
	if len(members) == 2 {
		reports, err = agentreport.Read(ctx, c)
	}
	for _, m := range members {
		v := voter{name: m.Name}
		if report, found := reports[arbiter.FormatID(m.ID)]; found {
			v.agent = &report
		}
		voters = append(voters, v)
	}
	return voters, err
}
