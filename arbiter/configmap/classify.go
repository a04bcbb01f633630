package configmap

import (
	"errors"
	"net/http"
	"strings"

	"twok/arbiter"
	"twok/arbiter/internal/once"
	"twok/internal/kube"
)

// The three requests.
const (
	get   = http.MethodGet
	patch = http.MethodPatch
	post  = http.MethodPost
)

// outcome is what came of one request, as far as it is known.
type outcome struct {
	method    string
	name      string // the ConfigMap
	code      int    // 0: no answer
	status    kube.Status
	entered   bool // the credentials were there, the transport was asked
	connected bool // a connection was handed to the request
	err       error
}

// classification is what an outcome means. A nil class means applied, or a value.
type classification struct {
	class  error
	absent bool
	remedy string
}

func misconfigured(remedy string) classification {
	return classification{class: arbiter.ErrMisconfigured, remedy: remedy}
}

const (
	checkServer = "does the kubeconfig point to an API server?"
	checkLogin  = "the credentials are unknown or expired: " +
		"renew them in the kubeconfig or in the token file, which are read for each call"
	checkRole = "the user needs get and patch on this ConfigMap, " +
		"and create if it does not exist (deploy/arbiters/configmap-role.yaml)"
	checkNamespace = "create the namespace, or check its name"
	checkImmutable = "the ConfigMap is immutable: delete it and create it again, or use another name"
)

// classify is the table of the package documentation.
func classify(o outcome) classification {
	if o.code == 0 {
		return classifyTransportError(o)
	}
	write := o.method != get
	indeterminate := classification{class: arbiter.ErrUnavailable} // a read can simply be repeated
	if write {
		indeterminate.class = arbiter.ErrUnknown
	}
	ours := o.status.Details.Kind == "configmaps" && o.status.Details.Name == o.name
	switch o.code {
	case http.StatusOK:
		if o.method != post {
			return classification{}
		}
	case http.StatusCreated:
		if o.method == post {
			return classification{}
		}
	case http.StatusUnauthorized:
		return classification{class: arbiter.ErrForbidden, remedy: checkLogin}
	case http.StatusForbidden:
		if o.status.HasCause(func(reason, _, _ string) bool { return reason == "NamespaceTerminating" }) {
			return misconfigured("the namespace is being deleted; use another")
		}
		return classification{class: arbiter.ErrForbidden, remedy: checkRole}
	case http.StatusNotFound:
		switch {
		case o.status.Reason == "NotFound" && ours && o.method == get:
			return classification{absent: true}
		case o.status.Reason == "NotFound" && ours && o.method == patch:
			return classification{class: arbiter.ErrConflict}
		case o.status.Details.Kind == "namespaces":
			return misconfigured(checkNamespace)
		}
		return misconfigured(checkServer)
	case http.StatusConflict:
		switch {
		case write && ours && (o.status.Reason == "Conflict" || o.status.Reason == "AlreadyExists"):
			return classification{class: arbiter.ErrConflict}
		case write && o.status.Reason == "Conflict":
			return classification{class: arbiter.ErrUnavailable,
				remedy: "another object was changed concurrently"}
		}
		return misconfigured(checkServer)
	case http.StatusUnprocessableEntity:
		// In this answer Details.Kind is the kind; in the others it is the resource.
		about := o.status.Details.Kind == "ConfigMap" && o.status.Details.Name == o.name
		otherUID := func(_, field, _ string) bool { return field == "metadata.uid" }
		if o.method == patch && about && o.status.HasCause(otherUID) {
			return classification{class: arbiter.ErrConflict,
				remedy: "the ConfigMap was replaced by another one with the same name"}
		}
		immutable := func(_, _, text string) bool { return strings.Contains(text, "immutable") }
		if o.status.HasCause(immutable) {
			return misconfigured(checkImmutable)
		}
		return misconfigured("")
	case http.StatusRequestTimeout:
		return indeterminate
	case http.StatusTooManyRequests:
		return classification{class: arbiter.ErrUnavailable,
			remedy: "the API server limits the rate of requests; " +
				"check its API Priority and Fairness settings"}
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported:
		return misconfigured(checkServer)
	}
	switch o.code / 100 {
	case 2:
		if write {
			return indeterminate
		}
		return misconfigured(checkServer)
	case 3:
		return misconfigured("redirects are not followed; " + checkServer)
	case 4:
		return misconfigured(checkServer)
	}
	return indeterminate
}

// classifyTransportError classifies a request without an answer.
func classifyTransportError(o outcome) classification {
	if _, ok := errors.AsType[*kube.ConfigError](o.err); ok {
		return misconfigured("")
	}
	remedy, class := remedies.Classify(o.method != get, o.connected, o.err)
	// The plugin's error is text only: a program that is missing looks like one that failed.
	if class == arbiter.ErrUnavailable && !o.entered && o.err != nil &&
		strings.Contains(o.err.Error(), "getting credentials") {
		remedy = "the credential plugin of the kubeconfig failed; run it manually"
	}
	return classification{class: class, remedy: remedy}
}

var remedies = once.Remedies{
	Certificate: "check the API server's certificate, its dates and names, " +
		"and certificate-authority in the kubeconfig",
	NoTLS: "the server does not use TLS; use http:// in the kubeconfig if that is intended",
}
