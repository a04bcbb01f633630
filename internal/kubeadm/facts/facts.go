package facts

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"twok/internal/daemon/check"
	"twok/internal/endpoints"
	"twok/internal/install"
	"twok/internal/nodeloss"
	"twok/internal/pair/agent"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/proxy"
	"twok/internal/ui"
	"twok/internal/unprivileged"
	"twok/internal/watch"
)

// InstallCommand mends whatever kubeadm or a person has undone.
const InstallCommand = "twok kubeadm install"

// Facts are all that the checks and the plans know.
type Facts struct {
	// IsRemote says that there is no Node, and that the facts come from the API and the watchers.
	IsRemote bool
	Watchers []RemoteWatcher

	Node  Node
	State *State

	Cluster Cluster
	APIErr  error // why Cluster is empty

	Clients   []ClientStatus
	KubeProxy Route
	// OtherClients are programs that connect to an apiserver directly. See FindOtherClients.
	OtherClients []string

	Proxy, Agent, Leader, Publisher, Watcher Service

	Loss       nodeloss.Settings // those of the installed watcher
	LossErr    error             // why they cannot be read, or a command cannot be started
	Tamperable []string          // paths through which a user other than root can change a command
	PreferPods string            // its label selector, or PreferNoPods
	Steering   *check.Result     // as the watcher has tried it; nil: it does not say

	// On a control-plane node:
	Voters       int  // of etcd; zero if it does not answer
	Leads        bool // this node's member
	EtcdErr      error
	External     *ExternalEtcd  // nil: kubeadm runs etcd
	Overrides    []ExternalEtcd // of --etcd-servers-overrides
	APIServerErr error          // why the own one is not ready
	APIServer    Process
	MemberIsOut  bool               // the agent says that its etcd has no leader, or has yet to rejoin
	IsSingle     bool               // the agent says that etcd has never been a pair
	AgentWorks   bool               // although it has a problem to report
	Backup       agentreport.Backup // of an agent that is healthy
	AccessErr    error              // why the node-loss controller may not use the API
	Survey       *Survey            // nil: it was not read
	SurveyErr    error
	// Uncertified has, for each name of the proxy, the apiservers whose certificates lack it.
	Uncertified map[string][]string

	// OtherServersDown are the other apiservers that are not ready, for example because their etcd
	// is not. A Node's condition would show that most of a minute later. A worker asks its proxy.
	OtherServersDown []string
}

// ExternalEtcd is a cluster of etcd that kubeadm does not run.
type ExternalEtcd struct {
	Voters     []watch.Voter
	Err        error
	Supervised bool // an agent of this node runs its member
}

// ClientStatus says where a Client should connect, and where it does.
type ClientStatus struct {
	Client
	Server Server // in its kubeconfig
	Route  Route
}

// Service is what is known of a command of twok on this node.
type Service struct {
	HasUnit bool
	InPod   bool   // a person has set it up from the shipped manifests
	Problem string // why it does not do its work; empty if it does
	Remedy  string
}

// IsPresent says whether the command is set up, working or not.
func (s Service) IsPresent() bool { return s.HasUnit || s.InPod }

// PresentGuard prefers the agent, which a node has beside the leader only while it changes over.
func (f *Facts) PresentGuard() Guard {
	switch {
	case f.Agent.IsPresent():
		return AgentGuard
	case f.Leader.IsPresent():
		return LeaderGuard
	}
	return NoGuard
}

// NeedsAgent says whether this node's member is one of a pair, and has no agent.
func (f *Facts) NeedsAgent() bool {
	present := f.PresentGuard()
	return present != AgentGuard && DecideGuard(f.Voters, present) == AgentGuard && !f.HasOtherAgent()
}

// HasOtherAgent says whether a member on the host has an agent that is not twok-agent.service.
func (f *Facts) HasOtherAgent() bool {
	if f.External == nil || f.Node.Etcd == nil || f.Agent.IsPresent() {
		return false
	}
	reports := func(v watch.Voter) bool { return v.Name == f.Node.Etcd.Name && v.Agent != nil }
	return f.External.Supervised || slices.ContainsFunc(f.External.Voters, reports)
}

// WithoutTwok are the nodes that have no report. This node counts by its services, because its
// watcher reports only after the installation has ended.
func (f *Facts) WithoutTwok() []string {
	return slices.DeleteFunc(f.Cluster.WithoutProxy(), func(name string) bool {
		return name == f.Node.Name && f.Proxy.IsPresent() && f.Watcher.IsPresent()
	})
}

// ControlPlaneWithoutTwok are the other control-plane nodes that have no report.
func (f *Facts) ControlPlaneWithoutTwok() []string {
	return slices.DeleteFunc(f.WithoutTwok(), func(name string) bool {
		return name == f.Node.Name || !slices.Contains(f.Cluster.ControlPlane(), name)
	})
}

// Gather reads the node and the cluster. Its error is about this machine's own files. The client is
// open unless the facts have an APIErr.
func Gather(ctx context.Context) (f *Facts, a API, err error) {
	f = &Facts{}
	f.Node, err = ReadNode()
	if err != nil {
		return nil, a, err
	}
	f.State, err = ReadState()
	if err != nil {
		return nil, a, err
	}
	if err := f.readClients(); err != nil {
		return nil, a, err
	}
	f.findFormerServer()
	a, f.APIErr = Connect(ctx, f.Node)
	if f.APIErr == nil {
		f.Cluster, f.APIErr = ReadCluster(ctx, a, f.Node)
	}
	if f.APIErr == nil && f.Node.IsControlPlane() {
		f.APIErr = f.probeOtherServers(ctx, a)
	}
	if f.APIErr != nil {
		a.Close()
	}
	f.readServices(ctx)
	f.Loss, f.PreferPods, f.LossErr = readWatcherSettings()
	if f.LossErr == nil {
		f.Tamperable, f.LossErr = unprivileged.Tamperable(f.Loss.FenceCommand, f.Loss.PowerOnCommand)
	}
	if f.Node.IsControlPlane() {
		f.APIServerErr = OwnAPIServer(f.Node).Ready(ctx)
		f.checkAccess(ctx)
	} else if f.Proxy.IsPresent() {
		f.OtherServersDown = serversDown(ctx)
	}
	f.readEtcd(ctx)
	return f, a, nil
}

func (f *Facts) readEtcd(ctx context.Context) {
	if f.Node.IsControlPlane() && f.Node.Etcd == nil {
		f.External = &ExternalEtcd{Supervised: install.IsSupervising()}
		f.External.Voters, _, f.External.Err = watch.ReadVoters(ctx, etcdOf(*f.Node.APIServer))
		f.Node.Etcd, f.EtcdErr = etcdOnHost(ctx, *f.Node.APIServer)
	}
	if f.Node.Etcd != nil {
		f.Voters, f.Leads, f.EtcdErr = f.Node.Etcd.survey(ctx)
	}
	if f.Node.IsControlPlane() {
		for _, port := range overridesOf(*f.Node.APIServer) {
			voters, _, err := watch.ReadVoters(ctx, port)
			f.Overrides = append(f.Overrides, ExternalEtcd{Voters: voters, Err: err})
		}
	}
}

// findFormerServer takes what kubeadm has given this node: twok never changes admin.conf.
func (f *Facts) findFormerServer() {
	former, known := f.State.Kubeconfigs[install.KubeletKubeconfig]
	if admin, err := readServer(AdminKubeconfig); err == nil && !admin.IsProxy() {
		former, known = admin, true
	}
	if known && f.State.Owns(install.Proxy()) {
		f.Node.formerServer = &former
	}
}

func (f *Facts) readClients() error {
	ps, err := ReadProcesses()
	if err != nil {
		return err
	}
	for _, c := range clients {
		s, err := readServer(c.Kubeconfig)
		if !c.RunsHere() && (err != nil || !s.IsProxy()) { // its manifest may be moved aside
			continue
		}
		if err != nil {
			return err
		}
		f.Clients = append(f.Clients, ClientStatus{c, s, ps.routeOf(ps.Find(c.Program))})
	}
	f.KubeProxy = ps.routeOf(ps.Find(KubeProxyName))
	f.APIServer = ps.Find(APIServerName)
	return nil
}

func (f *Facts) probeOtherServers(ctx context.Context, a API) error {
	servers, err := ReadAPIServers(ctx, a, f.Node)
	for _, s := range servers {
		if s.String() != f.Node.APIServerAddress() && APIServerAt(s.String()).Ready(ctx) != nil {
			f.OtherServersDown = append(f.OtherServersDown, s.String())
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

// FindOtherClients reads the sockets of every process, which is too much for each round of a
// watcher.
func (f *Facts) FindOtherClients(ctx context.Context, a API) error {
	servers, err := ReadAPIServers(ctx, a, f.Node)
	if err != nil {
		return err
	}
	for _, former := range f.State.Kubeconfigs {
		servers = append(servers, resolve(ctx, former)...)
	}
	if config := f.Cluster.KubeProxy; config != nil && config.Former != nil {
		servers = append(servers, resolve(ctx, *config.Former)...) // the controlPlaneEndpoint
	}
	ps, err := ReadProcesses()
	f.OtherClients = ps.otherClients(servers)
	return err
}

func (f *Facts) readServices(ctx context.Context) {
	read := func(svc install.Service, inPod bool, route string, explain func([]byte) (string, string),
	) Service {
		s := Service{HasUnit: svc.IsInstalled(), InPod: inPod || f.Node.InPod[svc.Name]}
		if !s.IsPresent() {
			return s
		}
		switch status, body, err := svc.Ask(ctx, route); {
		case err != nil && s.InPod:
			s.Problem = "its pod does not respond: " + err.Error()
			s.Remedy = "check the pod's log"
		case err != nil:
			s.Problem = "it does not respond: " + err.Error()
			s.Remedy = InstallCommand
		case status != http.StatusOK:
			s.Problem, s.Remedy = explain(body)
			s.Problem = ui.Printable(ui.OneLine(cmp.Or(s.Problem, http.StatusText(status))))
			s.Remedy = ui.Printable(cmp.Or(s.Remedy, "journalctl -u "+svc.UnitName()))
		case svc.Name == install.Agent().Name:
			var st agent.Status
			if json.Unmarshal(body, &st) == nil && st.Backup != nil {
				f.Backup = *st.Backup
			}
		}
		return s
	}
	plain := func(body []byte) (string, string) { return strings.TrimSpace(string(body)), "" }
	f.Proxy = read(install.Proxy(), false, "/readyz", plain)
	f.Leader = read(install.Leader(), false, "/readyz", plain)
	f.Watcher = read(install.KubeadmWatcher(), false, "/livez", plain)
	f.Agent = read(install.Agent(), false, "/health", f.explainAgent)
	f.Publisher = read(install.Endpoints(), f.Cluster.publisherInPod, "/health", explainPublisher)
}

func (f *Facts) explainAgent(health []byte) (problem, remedy string) {
	var st agent.Status
	if err := json.Unmarshal(health, &st); err != nil {
		return "its /health response is not from an agent: " + err.Error(), ""
	}
	f.IsSingle = st.Why() == failover.OneMember
	f.MemberIsOut = !st.Phase().HasLeader()
	if st.LostWrites.Is() {
		f.AgentWorks = st.Works()
		return "writes of this member may be lost", st.LostWrites.Remedy
	}
	if len(st.Warnings) > 0 {
		return "the agent's checks fail: " + strings.Join(st.Warnings, ", "), "twok agent --check"
	}
	if f.IsSingle {
		return "etcd has one member, and is not protected", AddSecondNode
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

// ListNames keeps a line short in a large cluster.
func ListNames(names []string) string {
	const most = 8
	if len(names) > most {
		return strings.Join(names[:most], ", ") + " and others"
	}
	return strings.Join(names, ", ")
}
