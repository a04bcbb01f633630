package endpoints

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
)

const (
	// fullReadInterval is the time between two full reads while nothing changes. A full read includes
	// the Node and the default objects.
	fullReadInterval = 5 * time.Second
	// reviewInterval is the time between two checks of the permissions while all are there.
	reviewInterval = 5 * time.Minute
)

// reader makes views.
type reader struct {
	api   *client
	local func() ([]netip.Addr, error)

	last             view   // supplies what only a full read gets
	versions         string // of the slices in last; a change calls for a full read
	fullReadDue      time.Time
	fullReadProblems []Problem // are reported until the next full read

	reviewDue time.Time // of the next check of the permissions
	denied    []permission
	calico    []Problem // as of that check
}

// read returns a view without the results of the probes. If the API refuses what a publisher can do
// without, that is a problem and no error.
func (r *reader) read(ctx context.Context) (v view, problems []Problem, err error) {
	v = view{node: r.last.node, defaultSlice: r.last.defaultSlice, local: r.last.local}
	if !time.Now().Before(r.fullReadDue) {
		if err := r.readFull(ctx, &v); err != nil {
			return v, nil, err
		}
	}
	problems = slices.Clone(r.fullReadProblems)
	v.leases, err = list[kube.Lease](ctx, r.api, "Leases", leasesPath, identityLabel+"=kube-apiserver")
	v.leasesRead = err == nil
	if isForbidden(err) {
		problems = append(problems, apiProblem(err))
	} else if err != nil {
		return v, nil, err
	}
	v.slices, err = r.api.slicesInService(ctx)
	if err != nil {
		return v, nil, err
	}
	v.at = time.Now()
	var versions strings.Builder
	for _, s := range v.slices {
		fmt.Fprintln(&versions, s.Meta.Name, s.Meta.ResourceVersion)
	}
	if versions.String() != r.versions {
		r.forceFullRead()
	}
	r.last = v
	r.versions = versions.String()
	return v, problems, nil
}

// forceFullRead makes the next read a full one.
func (r *reader) forceFullRead() { r.fullReadDue = time.Time{} }

// isForbidden says whether RBAC has refused a request. A round goes on after that, whereas it ends
// if the API is overloaded.
func isForbidden(err error) bool { return kube.StatusCode(err) == http.StatusForbidden }

func (r *reader) readFull(ctx context.Context, v *view) (err error) {
	var problems []Problem
	v.local, err = r.local()
	if err != nil {
		return fmt.Errorf("list this machine's addresses: %w", err)
	}
	if err := r.review(ctx); err != nil {
		return err
	}
	name := r.api.node
	v.node, err = get[corev1.Node](ctx, r.api, "Node", "/api/v1/nodes", name)
	switch {
	case isForbidden(err):
		problems = append(problems, apiProblem(err))
	case err != nil:
		return err
	case v.node == nil:
		problems = append(problems, problem(NoNode, "set --node to the name shown by `kubectl get nodes`",
			"there is no node %s", name))
	}
	v.legacy, err = get[kube.Endpoints](ctx, r.api, "Endpoints", legacyPath, serviceName)
	v.legacyRead = err == nil
	if isForbidden(err) {
		problems = append(problems, apiProblem(err))
	} else if err != nil {
		return err
	}
	v.defaultSlice, err = get[slice](ctx, r.api, "EndpointSlice", slicesPath, serviceName)
	if err != nil {
		return err
	}
	v.defaultSliceRead = true
	r.last.node = v.node
	r.last.defaultSlice = v.defaultSlice
	r.last.local = v.local
	r.fullReadProblems = append(problems, r.calico...)
	r.fullReadDue = time.Now().Add(fullReadInterval)
	return nil
}

func (r *reader) review(ctx context.Context) error {
	if time.Now().Before(r.reviewDue) {
		return nil
	}
	denied, err := r.api.denied(ctx)
	if err != nil && !isForbidden(err) { // if the review is forbidden, the requests will show it
		return err
	}
	r.calico, err = r.api.calicoProblems(ctx)
	if err != nil {
		return err
	}
	r.denied = denied
	r.reviewDue = time.Now().Add(reviewInterval)
	if len(denied)+len(r.calico) > 0 {
		r.reviewDue = time.Now().Add(fullReadInterval)
	}
	return nil
}

// permissions reports the missing ones. A slice that could not be withdrawn again is not created.
func (r *reader) permissions() (problems []Problem, mayWrite bool) {
	if len(r.denied) == 0 {
		return nil, true
	}
	var names []string
	mayWrite = true
	for _, p := range r.denied {
		names = append(names, p.String())
		mayWrite = mayWrite && p.Resource != "endpointslices"
	}
	return []Problem{
		problem(NoPermission, applyRBAC, "the publisher is not allowed to %s", strings.Join(names, ", ")),
	}, mayWrite
}

func localAddresses() (all []netip.Addr, err error) {
	addrs, err := net.InterfaceAddrs()
	for _, a := range addrs {
		prefix, perr := netip.ParsePrefix(a.String())
		all = append(all, prefix.Addr().Unmap())
		err = errors.Join(err, perr)
	}
	return all, err
}
