package endpoints

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// rarely is the time between two reads of the Node and the stock objects while nothing changes.
	rarely = 5 * time.Second
	// reviewEach is the time between two checks of the permissions while all are there.
	reviewEach = 5 * time.Minute
)

// reader makes views.
type reader struct {
	api   *client
	local func() ([]netip.Addr, error)

	last     view
	versions string // of the slices in last
	rareDue  time.Time
	rare     []Problem

	reviewDue time.Time
	denied    []permission
}

// read returns a view without a verdict. If the API refuses what a publisher can do without, that
// is a problem and no error.
func (r *reader) read(ctx context.Context) (v view, problems []Problem, err error) {
	v = view{node: r.last.node, stock: r.last.stock, local: r.last.local}
	if !time.Now().Before(r.rareDue) {
		if err := r.readRare(ctx, &v); err != nil {
			return v, nil, err
		}
	}
	problems = slices.Clone(r.rare)
	v.leases, err = list[lease](ctx, r.api, "Leases", leasesPath, identityLabel+"=kube-apiserver")
	if v.leasesRead = err == nil; dispensable(err) {
		problems = append(problems, apiProblem(err))
	} else if err != nil {
		return v, nil, err
	}
	if v.slices, err = r.api.slicesInService(ctx); err != nil {
		return v, nil, err
	}
	v.at = time.Now()
	var versions strings.Builder
	for _, s := range v.slices {
		fmt.Fprintln(&versions, s.Meta.Name, s.Meta.ResourceVersion)
	}
	if versions.String() != r.versions {
		r.again()
	}
	r.last, r.versions = v, versions.String()
	return v, problems, nil
}

// again makes the next read a complete one.
func (r *reader) again() { r.rareDue = time.Time{} }

// dispensable says whether a round goes on after this error. It ends if the API is overloaded.
func dispensable(err error) bool { return statusOf(err) == 403 }

func (r *reader) readRare(ctx context.Context, v *view) (err error) {
	var problems []Problem
	if v.local, err = r.local(); err != nil {
		return fmt.Errorf("list this machine's addresses: %w", err)
	}
	if err := r.review(ctx); err != nil {
		return err
	}
	name := r.api.cfg.Node
	switch v.node, err = get[node](ctx, r.api, "Node", "/api/v1/nodes", name); {
	case dispensable(err):
		problems = append(problems, apiProblem(err))
	case err != nil:
		return err
	case v.node == nil:
		problems = append(problems, problem(NoNode, "give --node as in `kubectl get nodes`",
			"there is no node %s", name))
	}
	v.legacy, err = get[legacy](ctx, r.api, "Endpoints", legacyPath, serviceName)
	if v.legacyRead = err == nil; dispensable(err) {
		problems = append(problems, apiProblem(err))
	} else if err != nil {
		return err
	}
	if v.stock, err = get[slice](ctx, r.api, "EndpointSlice", slicesPath, serviceName); err != nil {
		return err
	}
	v.stockRead = true
	r.last.node, r.last.stock, r.last.local = v.node, v.stock, v.local
	r.rare, r.rareDue = problems, time.Now().Add(rarely)
	return nil
}

func (r *reader) review(ctx context.Context) error {
	if time.Now().Before(r.reviewDue) {
		return nil
	}
	denied, err := r.api.denied(ctx)
	if err != nil && !dispensable(err) { // if asking is forbidden, the requests themselves tell
		return err
	}
	if r.denied, r.reviewDue = denied, time.Now().Add(reviewEach); len(denied) > 0 {
		r.reviewDue = time.Now().Add(rarely)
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
		names, mayWrite = append(names, p.String()), mayWrite && p.Resource != "endpointslices"
	}
	return []Problem{
		problem(NoPermission, applyRBAC, "the publisher may not %s", strings.Join(names, ", ")),
	}, mayWrite
}

func localAddresses() (all []netip.Addr, err error) {
	addrs, err := net.InterfaceAddrs()
	for _, a := range addrs {
		prefix, perr := netip.ParsePrefix(a.String())
		all, err = append(all, prefix.Addr().Unmap()), errors.Join(err, perr)
	}
	return all, err
}
