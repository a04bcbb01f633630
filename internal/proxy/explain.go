package proxy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"twok/internal/kube"
)

// kindOf reads an answer to /version. An apiserver that denies it still says so in its own words.
func kindOf(a response) Kind {
	var v struct{ EtcdServer, GitVersion, Kind string }
	switch err := json.Unmarshal(a.body, &v); {
	case err != nil:
		return ""
	case v.EtcdServer != "":
		return Etcd
	case v.GitVersion != "" || v.Kind == "Status":
		return APIServer
	}
	return ""
}

// maxFailedChecks is how many failed checks of /readyz a detail names.
const maxFailedChecks = 5

// explainReadyz reads an answer to /readyz.
func explainReadyz(a response, id identity, at HostPort) (HealthState, string) {
	status := fmt.Sprintf("/readyz is %d %s", a.status, http.StatusText(a.status))
	switch {
	case a.status == http.StatusOK:
		return Ready, ""
	case a.status == http.StatusUnauthorized && id.cert == nil:
		return Denied, status + ": the server requires a client certificate; pass one with --cert"
	case a.status == http.StatusUnauthorized:
		return Denied, status + ": the server does not accept the certificate in --cert; " +
			"it may have expired, or be from another CA"
	case a.status == http.StatusForbidden:
		return Denied, status + ": this user is not allowed to read /readyz; " +
			"the ClusterRole system:public-info-viewer allows it"
	case a.status == http.StatusNotFound:
		return Wrong, status + ": this is not the HTTP port of an etcd or an apiserver; " +
			"with --listen-client-http-urls write the server as URL=HTTP-URL"
	case a.status == http.StatusBadRequest && !at.TLS && strings.Contains(string(a.body), "HTTPS"):
		return Wrong, otherProtocol(at)
	}
	failed := kube.FailedChecks(a.body)
	failed = failed[:min(len(failed), maxFailedChecks)]
	switch {
	case len(failed) == 0:
		return Failing, status
	case a.complete && slices.Equal(failed, []string{"shutdown"}):
		return Ending, "it is shutting down"
	}
	slices.Sort(failed) // etcd's order is random
	return Failing, status + ", failed checks: " + strings.Join(failed, ", ")
}

// explainError reads the error of a probe.
func explainError(err error, id identity) (HealthState, string) {
	var verify *tls.CertificateVerificationError
	var op *net.OpError
	isOp := errors.As(err, &op)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return Refused, "connection refused: nothing listens on the port"
	case isOp && op.Op == "dial":
		return Unreachable, op.Err.Error()
	case errors.Is(err, errNoAuthority):
		return Denied, err.Error()
	case errors.As(err, &verify):
		return Denied, fmt.Sprintf("%v; check --ca and --server-name", verify.Err)
	case isAlert(err) && id.cert == nil:
		return Denied, fmt.Sprintf("the server reports %q; pass a client certificate with --cert", op.Err)
	case isAlert(err):
		return Denied, fmt.Sprintf("the server reports %q; check the certificate in --cert", op.Err)
	case isOp:
		err = op.Err // without the local port, which differs each time
	}
	return Failing, fmt.Sprintf("no response to /readyz: %.200v", err.Error())
}

// fail records the error of a request. The result has no state if the probe's time has run out.
func (r *probeResult) fail(ctx context.Context, err error, id identity) {
	r.localFailure = outOfResources(err)
	r.state = ""
	r.detail = ""
	if ctx.Err() == nil {
		r.state, r.detail = explainError(err, id)
	}
}

// isAlert says whether the upstream has ended a TLS connection with an alert.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

func otherProtocol(at HostPort) string {
	if at.TLS {
		return "the port speaks plain HTTP, not TLS; write it as http://" + at.String()
	}
	return "the port speaks TLS, not plain HTTP; write it as https://" + at.String()
}

// rejectOtherKind makes an upstream unusable that is not what the others are.
func rejectOtherKind(r probeResult, want Kind) probeResult {
	if r.kind != "" && r.kind != want && r.final {
		r.state = Wrong
		r.inconclusive = false
		r.clusterInfo = clusterInfo{}
		r.detail = fmt.Sprintf("it is an %s, and another server is an %s; "+
			"run one proxy for each kind", r.kind, want)
	}
	return r
}
