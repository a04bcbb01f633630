package watch

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"sync/atomic"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/steer"
	"twok/internal/ui"
)

// Page is that of the manual.
const Page = "docs/watcher.md"

func passed(detail string) check.Result { return check.Result{State: check.OK, Detail: detail} }

func failed(detail, remedy string) check.Result {
	return check.Result{State: check.Refused, Detail: detail, Remedy: remedy}
}

func resultOf(err error, works, remedy string) check.Result {
	if err != nil {
		return failed(ui.OneLine(err.Error()), cmp.Or(ui.HintOf(err), remedy))
	}
	return passed(works)
}

// inspect is one round. It tells the core the Service, and writes its Events. account is empty
// until it is known.
func inspect(ctx context.Context, cfg Config, core *Core, account string) Status {
	st := Status{OK: true, Node: cfg.Node, Role: "worker", Account: account,
		EvictsNever: cfg.Loss.EvictAfter == nodeloss.Never, SeesPods: cfg.SeesPods()}
	api := cfg.clientOf(cfg.Server)
	defer api.Close()
	err := followAPI(ctx, cfg, api, core)
	if err == nil && account == "" {
		st.Account, err = accountOf(ctx, api)
	}
	st.add("api", resultOf(err, "the watcher reaches it through the proxy",
		"fix the proxy and etcd first; otherwise check the watcher's role"))
	st.add("proxy", resultOf(checkProxy(ctx, cfg.node(), core.service.Load().Endpoints),
		"it has a ready apiserver", "check the proxy's static pod: "+Page+"#before-you-begin"))
	if r := core.Steering(); r != nil {
		st.add(SteeringCheck, *r)
	}
	if !cfg.APIServer.IsValid() {
		return st
	}
	st.Role = "control-plane"
	st.add("apiserver", resultOf(askReady(ctx, cfg.ownAPIServer()), "it is ready",
		"it should recover within a minute of its etcd; do not stop another control-plane node"))
	st.MissingNames = MissingNames(ctx, cfg.ownAPIServer())
	voters, _, err := ReadVoters(ctx, cfg.Etcd)
	st.Voters = len(voters)
	etcd := CheckVoters(voters, err, "etcd", "run the agent beside that member")
	if err != nil {
		etcd.Remedy = "check the agent's log; if etcd has a leader, check the watcher's settings for etcd"
	}
	st.add("etcd", etcd)
	return st
}

func followAPI(ctx context.Context, cfg Config, api *kube.Client, core *Core) error {
	// The cache spares etcd.
	const base, fromCache = "/api/v1/namespaces/default/", "?resourceVersion=0"
	service, err := kube.Get[corev1.Service](ctx, api, base+"services/kubernetes"+fromCache)
	if err != nil {
		return err
	}
	endpoints, err := kube.Get[kube.Endpoints](ctx, api, base+"endpoints/kubernetes"+fromCache)
	if err != nil {
		return err
	}
	core.SetService(*service, endpoints.HTTPS())
	own, err := kube.GetOptional[corev1.Node](ctx, api, kube.NodePath(cfg.Node))
	switch {
	case err != nil:
		return err
	case own == nil:
		return ui.Hint(errors.New("the cluster has no Node "+cfg.Node), "set --node")
	case kube.IsControlPlane(own) != cfg.APIServer.IsValid():
		return ui.Hint(errors.New("the watcher's role differs from that of its Node"),
			"set --apiserver on the nodes with the label "+kube.ControlPlaneLabel+", and only there")
	}
	return core.WriteEvents(ctx, api, own)
}

func accountOf(ctx context.Context, api *kube.Client) (string, error) {
	review, err := kube.Exchange[authenticationv1.SelfSubjectReview](ctx, api, http.MethodPost,
		"/apis/authentication.k8s.io/v1/selfsubjectreviews", authenticationv1.SelfSubjectReview{})
	if err != nil {
		return "", err
	}
	return review.Status.UserInfo.Username, nil
}

// checkProxy wants each endpoint of the Service, because steer probes what the proxy has.
func checkProxy(ctx context.Context, n Node, endpoints []netip.AddrPort) error {
	servers, err := n.servers(ctx)
	if err != nil {
		return err
	}
	for _, e := range endpoints {
		isIt := func(s steer.Server) bool { return s.Address.Addr() == e.Addr() }
		if !slices.ContainsFunc(servers, isIt) {
			return ui.Hint(errors.New("the proxy does not know the apiserver "+e.String()),
				"add it to the proxy's --servers")
		}
	}
	if !slices.ContainsFunc(servers, func(s steer.Server) bool { return s.InUse }) {
		return errors.New("the proxy has no ready apiserver")
	}
	return nil
}

func askReady(ctx context.Context, api *kube.Client) error {
	defer api.Close()
	_, err := api.Request(ctx, http.MethodGet, "/readyz", nil)
	return err
}

// MissingNames are those names of the proxy that an apiserver's certificate lacks. One that does
// not answer fails another check.
func MissingNames(ctx context.Context, apiserver *kube.Client) (missing []string) {
	api := apiserver.Fork()
	defer api.Close()
	var served atomic.Pointer[x509.Certificate]
	trace := &httptrace.ClientTrace{TLSHandshakeDone: func(s tls.ConnectionState, err error) {
		if err == nil {
			served.Store(s.PeerCertificates[0])
		}
	}}
	_, _ = api.Request(httptrace.WithClientTrace(ctx, trace), http.MethodGet, "/version", nil)
	for _, name := range []string{"127.0.0.1", "localhost"} {
		if c := served.Load(); c != nil && c.VerifyHostname(name) != nil {
			missing = append(missing, name)
		}
	}
	return missing
}
