package kubeadm

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"twok/internal/endpoints"
	"twok/internal/install"
	"twok/internal/install/kubeadm/nodeloss"
	"twok/internal/pair/agent"
	"twok/internal/proxy"
	"twok/internal/ui"
)

// facts are all that the checks and the plans know.
type facts struct {
	node  node
	state *state

	cluster cluster
	apiErr  error // why cluster is empty

	clients   []clientFacts
	kubeProxy route
	// otherClients are programs that connect to an apiserver directly. Only Check looks for them.
	otherClients []string

	proxy, agent, leader, publisher, watcher serviceFacts

	// On a control-plane node:
	voters       int // of etcd; zero if it does not answer
	etcdErr      error
	external     *externalEtcd  // nil: kubeadm runs etcd
	overrides    []externalEtcd // of --etcd-servers-overrides
	apiserverErr error          // why the own one is not ready
	apiserver    process
	memberIsOut  bool // the agent says that its etcd has no leader, or has yet to rejoin
	fenceCommand string
	fenceErr     error   // why that cannot be started
	survey       *survey // nil: it was not read
	surveyErr    error

	// otherServersDown are the other apiservers that are not ready, for example because their etcd
	// is not. A Node's condition would show that most of a minute later. A worker asks its proxy.
	otherServersDown []string
}

type externalEtcd struct {
	voters     []voter
	err        error
	supervised bool // an agent of this node runs its member
}

type clientFacts struct {
	client
	server server // in its kubeconfig
	route  route
}

// serviceFacts are about a command of twok on this node.
type serviceFacts struct {
	hasUnit bool
	inPod   bool   // a person has set it up from the shipped manifests
	problem string // why it does not do its work; empty if it does
	remedy  string
}

func (s serviceFacts) isPresent() bool { return s.hasUnit || s.inPod }

// presentGuard prefers the agent, which a node has beside the leader only while it changes over.
func (f *facts) presentGuard() guard {
	switch {
	case f.agent.isPresent():
		return agentGuard
	case f.leader.isPresent():
		return leaderGuard
	}
	return noGuard
}

func (f *facts) needsAgent() bool {
	present := f.presentGuard()
	return present != agentGuard && decideGuard(f.voters, present) == agentGuard && !f.hasOtherAgent()
}

// hasOtherAgent says whether a member on the host has an agent that is not twok-agent.service.
func (f *facts) hasOtherAgent() bool {
	if f.external == nil || f.node.etcd == nil || f.agent.isPresent() {
		return false
	}
	reports := func(v voter) bool { return v.name == f.node.etcd.name && v.agent != nil }
	return f.external.supervised || slices.ContainsFunc(f.external.voters, reports)
}

// withoutTwok are the nodes that have no report. This node counts by its services, because its
// watcher reports only after the installation has ended.
func (f *facts) withoutTwok() []string {
	return slices.DeleteFunc(f.cluster.withoutProxy(), func(name string) bool {
		return name == f.node.name && f.proxy.isPresent() && f.watcher.isPresent()
	})
}

func (f *facts) controlPlaneWithoutTwok() []string {
	return slices.DeleteFunc(f.withoutTwok(), func(name string) bool {
		return name == f.node.name || !slices.Contains(f.cluster.controlPlane(), name)
	})
}

// gather reads the node and the cluster. Its error is about this machine's own files. The client is
// open unless the facts have an apiErr.
func gather(ctx context.Context) (f *facts, a api, err error) {
	f = &facts{}
	f.node, err = readNode()
	if err != nil {
		return nil, a, err
	}
	f.state, err = readState()
	if err != nil {
		return nil, a, err
	}
	if err := f.readClients(); err != nil {
		return nil, a, err
	}
	f.findFormerServer()
	a, f.apiErr = connect(ctx, f.node)
	if f.apiErr == nil {
		f.cluster, f.apiErr = readCluster(ctx, a, f.node)
	}
	if f.apiErr == nil && f.node.isControlPlane() {
		f.apiErr = f.probeOtherServers(ctx, a)
	}
	if f.apiErr != nil {
		a.close()
	}
	f.readServices(ctx)
	if f.node.isControlPlane() {
		f.apiserverErr = ownAPIServer(f.node).ready(ctx)
		f.fenceCommand, f.fenceErr = install.KubeadmWatcher().Setting("fence-command")
		if f.fenceCommand != "" {
			f.fenceErr = nodeloss.CheckFenceCommand(f.fenceCommand)
		}
	} else if f.proxy.isPresent() {
		f.otherServersDown = serversDown(ctx)
	}
	f.readEtcd(ctx)
	return f, a, nil
}

func (f *facts) readEtcd(ctx context.Context) {
	if f.node.isControlPlane() && f.node.etcd == nil {
		f.external = &externalEtcd{supervised: install.IsSupervising()}
		f.external.voters, f.external.err = readVoters(ctx, etcdOf(*f.node.apiserver))
		f.node.etcd, f.etcdErr = etcdOnHost(ctx, *f.node.apiserver)
	}
	if f.node.etcd != nil {
		f.voters, f.etcdErr = f.node.etcd.countVoters(ctx)
	}
	if f.node.isControlPlane() {
		for _, port := range overridesOf(*f.node.apiserver) {
			voters, err := readVoters(ctx, port)
			f.overrides = append(f.overrides, externalEtcd{voters: voters, err: err})
		}
	}
}

// findFormerServer takes what kubeadm has given this node: twok never changes admin.conf.
func (f *facts) findFormerServer() {
	former, known := f.state.Kubeconfigs[install.KubeletKubeconfig]
	if admin, err := readServer(adminKubeconfig); err == nil && !admin.isProxy() {
		former, known = admin, true
	}
	if known && f.state.owns(install.Proxy()) {
		f.node.formerServer = &former
	}
}

func (f *facts) readClients() error {
	ps, err := readProcesses()
	if err != nil {
		return err
	}
	for _, c := range clients {
		s, err := readServer(c.kubeconfig)
		if !c.runsHere() && (err != nil || !s.isProxy()) { // its manifest may be moved aside
			continue
		}
		if err != nil {
			return err
		}
		f.clients = append(f.clients, clientFacts{c, s, ps.routeOf(ps.find(c.program))})
	}
	f.kubeProxy = ps.routeOf(ps.find(kubeProxyName))
	f.apiserver = ps.find(apiserverName)
	return nil
}

func (f *facts) probeOtherServers(ctx context.Context, a api) error {
	servers, err := readAPIServers(ctx, a, f.node)
	for _, s := range servers {
		if s.String() != f.node.apiserverAddress() && apiserverAt(s.String()).ready(ctx) != nil {
			f.otherServersDown = append(f.otherServersDown, s.String())
		}
	}
	return err
}

// serversDown are the apiservers that this node's proxy finds not ready. If it gives no answer, the
// check proxy says so.
func serversDown(ctx context.Context) (down []string) {
	var st proxy.Status
	_, health, err := install.Proxy().Ask(ctx, "/health")
	if err != nil || json.Unmarshal(health, &st) != nil {
		return nil
	}
	for _, s := range st.Servers {
		if !s.Ready && !s.Unlisted {
			down = append(down, cmp.Or(s.Address, s.Server))
		}
	}
	return down
}

// findOtherClients reads the sockets of every process, which is too much for each round of a
// watcher.
func (f *facts) findOtherClients(ctx context.Context, a api) error {
	servers, err := readAPIServers(ctx, a, f.node)
	if err != nil {
		return err
	}
	for _, former := range f.state.Kubeconfigs {
		servers = append(servers, resolve(ctx, former)...)
	}
	if config := f.cluster.kubeProxy; config != nil && config.former != nil {
		servers = append(servers, resolve(ctx, *config.former)...) // the controlPlaneEndpoint
	}
	ps, err := readProcesses()
	f.otherClients = ps.otherClients(servers)
	return err
}

func (f *facts) readServices(ctx context.Context) {
	read := func(svc install.Service, inPod bool, route string, explain func([]byte) (string, string),
	) serviceFacts {
		s := serviceFacts{hasUnit: svc.IsInstalled(), inPod: inPod || f.node.inPod[svc.Name]}
		if !s.isPresent() {
			return s
		}
		switch status, body, err := svc.Ask(ctx, route); {
		case err != nil && s.inPod:
			s.problem = "its pod does not answer: " + err.Error()
			s.remedy = "look at the pod's log"
		case err != nil:
			s.problem = "it does not answer: " + err.Error()
			s.remedy = installCommand
		case status != http.StatusOK:
			s.problem, s.remedy = explain(body)
			s.problem = ui.Printable(ui.OneLine(cmp.Or(s.problem, http.StatusText(status))))
			s.remedy = ui.Printable(cmp.Or(s.remedy, "journalctl -u "+svc.UnitName()))
		}
		return s
	}
	plain := func(body []byte) (string, string) { return strings.TrimSpace(string(body)), "" }
	f.proxy = read(install.Proxy(), false, "/readyz", plain)
	f.leader = read(install.Leader(), false, "/readyz", plain)
	f.watcher = read(install.KubeadmWatcher(), false, "/livez", plain)
	f.agent = read(install.Agent(), false, "/health", f.explainAgent)
	f.publisher = read(install.Endpoints(), f.cluster.publisherInPod, "/health", explainPublisher)
}

func (f *facts) explainAgent(health []byte) (problem, remedy string) {
	var st agent.Status
	if err := json.Unmarshal(health, &st); err != nil {
		return "its /health is no agent's: " + err.Error(), ""
	}
	f.memberIsOut = !st.Phase().HasLeader()
	if len(st.Warnings) > 0 {
		return "the agent's checks refuse: " + strings.Join(st.Warnings, ", "), "twok agent --check"
	}
	return "the agent is not armed: " + st.Reason, st.Remedy
}

func explainPublisher(health []byte) (problem, remedy string) {
	var st endpoints.Status
	if err := json.Unmarshal(health, &st); err != nil || len(st.Problems) == 0 {
		return "the publisher is not ready", ""
	}
	return st.Problems[0].Detail, st.Problems[0].Remedy
}
