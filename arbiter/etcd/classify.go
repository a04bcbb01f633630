package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"twok/arbiter"
)

// op is what a request wanted.
type op int

const (
	opRange op = iota
	opTxn
)

// result is what an answer means.
type result struct {
	class     error
	remedy    string
	elsewhere bool // this endpoint cannot serve and did nothing; another endpoint may serve
}

func forbidden(remedy string) result    { return result{arbiter.ErrForbidden, remedy, false} }
func unavailable(remedy string) result  { return result{arbiter.ErrUnavailable, remedy, false} }
func tryElsewhere(remedy string) result { return result{arbiter.ErrUnavailable, remedy, true} }

func misconfigured(remedy string) result {
	return result{arbiter.ErrMisconfigured, remedy, false}
}

// refusals are what etcd says of a request that it did not carry out and never
// will, by the text of the answer.
var refusals = map[string]result{
	desc(rpctypes.ErrGRPCPermissionDenied): forbidden("grant the user's role readwrite on exactly " +
		"this key (etcdctl role grant-permission ROLE readwrite KEY)"),
	desc(rpctypes.ErrGRPCUserEmpty): forbidden("this etcd requires a user: " +
		"set TWOK_ARBITER_USER and TWOK_ARBITER_PASSWORD_FILE, or a client certificate"),
	desc(rpctypes.ErrGRPCUserNotFound): forbidden(
		"the user, or the client certificate's common name, is not a user of this etcd"),
	desc(rpctypes.ErrGRPCAuthFailed): forbidden("check the user name and the password"),
	desc(rpctypes.ErrGRPCInvalidAuthToken): forbidden(
		"a fresh login was not accepted either; check etcd's --auth-token on all its members"),
	desc(rpctypes.ErrGRPCInvalidAuthMgmt): forbidden("check the user's roles"),

	desc(rpctypes.ErrGRPCAuthOldRevision): unavailable(
		"its users or roles have just changed; the next call logs in again"),
	desc(rpctypes.ErrGRPCNoLeader): tryElsewhere(
		"the arbiter's etcd has lost quorum; check its members"),
	desc(rpctypes.ErrGRPCNotSupportedForLearner): tryElsewhere(
		"this endpoint is a learner; list only voting members"),
	desc(rpctypes.ErrGRPCNotCapable):             tryElsewhere("it is still starting"),
	desc(rpctypes.ErrGRPCRequestTooManyRequests): unavailable("the arbiter's etcd is overloaded"),
	desc(rpctypes.ErrGRPCCorrupt): unavailable(
		"its members hold different data: see etcdctl alarm list and repair it before anything else"),
	desc(rpctypes.ErrGRPCRequestTooLarge): misconfigured("raise --max-request-bytes"),
	desc(rpctypes.ErrGRPCEmptyKey):        misconfigured("specify a key"),
	desc(rpctypes.ErrGRPCInvalidClientAPIVersion): misconfigured("its version is not compatible " +
		"with this twok"),
}

// errNoSpace is no refusal: etcd also says so after it has applied the transaction that filled it.
var errNoSpace = errors.New(desc(rpctypes.ErrGRPCNoSpace))

const freeSpace = "compact and defragment it, or raise --quota-backend-bytes, " +
	"then run etcdctl alarm disarm"

func desc(err error) string { return rpctypes.ErrorDesc(err) }

// classify is the table of the package documentation for a request that got an
// error. sent: its header was given to a connection.
func classify(o op, sent bool, err error) result {
	text := desc(err)
	if v, ok := refusals[text]; ok {
		return v
	}
	switch {
	case text == errNoSpace.Error() && o == opTxn:
		return result{class: arbiter.ErrUnknown, remedy: freeSpace}
	case !sent:
		return unsent(text)
	case status.Code(err) == codes.Unimplemented:
		return misconfigured("the endpoint speaks gRPC but is not etcd")
	case o == opTxn:
		return result{class: arbiter.ErrUnknown}
	}
	return result{class: arbiter.ErrUnavailable}
}

// unsent classifies why there was no connection that could carry a request. gRPC
// gives the cause as text only.
func unsent(text string) result {
	v := unavailable("")
	has := func(part string) bool { return strings.Contains(text, part) }
	switch {
	case has("remote error: tls: "): // a TLS alert from the server
		v = forbidden("the server refused the client certificate; " +
			"check it, its dates, and the server's --trusted-ca-file")
	case has("first record does not look like a TLS handshake"):
		v = misconfigured("the endpoint does not use TLS; add tls=false if that is intended")
	case has("x509: certificate has expired or is not yet valid"):
		v = misconfigured("renew the server's certificate, or set this machine's clock")
	case has("x509: "), has("tls: failed to verify"):
		v = misconfigured("check the CA file and that the certificate is valid for this host")
	case has("looked like an HTTP/1.1 header"):
		v = misconfigured("the endpoint speaks HTTP/1 and is not etcd, or requires TLS")
	case has("no such host"):
		v.remedy = "check the hostname"
	case has("error reading server preface"):
		v.remedy = "it may require TLS: set TWOK_ARBITER_CA_FILE or add tls=true"
	}
	v.elsewhere = true
	return v
}

// cause returns err with the context's error in its chain. gRPC gives that error as text only.
func cause(ctx context.Context, err error) error {
	end := ctx.Err()
	// The server knows the deadline too. Its answer, in any words, can overtake ctx's timer.
	deadline, set := ctx.Deadline()
	passed := set && !time.Now().Before(deadline)
	if end == nil && (passed || status.Code(err) == codes.DeadlineExceeded) {
		end = context.DeadlineExceeded
	}
	switch text := desc(err); text {
	case errNoSpace.Error():
		err = errNoSpace
	case desc(rpctypes.ErrGRPCRequestTooManyRequests):
		err = fmt.Errorf("%s; %w", text, &arbiter.Throttled{})
	default:
		err = errors.New(text)
	}
	if end == nil {
		return err
	}
	return errors.Join(end, err)
}
