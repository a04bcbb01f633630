package endpoints

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/suspicion"
)

// view is what one round has read. It is the input of decide.
type view struct {
	at          time.Time    // when the slices were read
	slices      []slice      // those in the Service
	localHealth health       // of the server at this node's published address
	local       []netip.Addr // this machine's addresses
	// reachability is that of the other nodes' addresses.
	reachability map[netip.AddrPort]suspicion.Reachability
	dryRun       bool // in observe mode and in Check: no other node would confirm a port

	leases     []kube.Lease // the apiservers' identity leases
	leasesRead bool

	// These three are read only in a full read, and before the slices. Nil means that there is no such
	// object. The last two may be written only in a round that has read them.
	// legacy is the v1 Endpoints object, which is older than EndpointSlices.
	node                         *corev1.Node
	defaultSlice                 *slice
	legacy                       *kube.Endpoints
	defaultSliceRead, legacyRead bool
}

// write creates an object, or replaces the version that it names. One of the two objects is set.
type write struct {
	why    string
	slice  *slice
	legacy *kube.Endpoints
	// deletes says that the slice is deleted, if it still has this version.
	deletes bool
}

// plan is the result of a round.
type plan struct {
	// writes are made in their order. After one that fails, the rest must not be made.
	writes   []write
	target   netip.AddrPort   // to be probed; zero if there is nothing to publish
	peers    []netip.AddrPort // of the other nodes, to be probed
	probeNow bool             // the local server, ahead of its interval
	pause    time.Duration    // the longest time until the next round
	problems []Problem
}

// round is the work of one call of decide.
type round struct {
	cfg Config
	view
	history
	plan
	ownSlice  *slice  // nil until it is created
	published []slice // the publishers' slices that kube-proxy uses, this node's too
}

func (r *round) addProblem(code Code, remedy, format string, args ...any) {
	r.problems = append(r.problems, problem(code, remedy, format, args...))
}

func (r *round) addWrite(s slice, format string, args ...any) {
	r.writes = append(r.writes, write{why: fmt.Sprintf(format, args...), slice: &s})
}

// decide is the whole policy. A plan makes one change, and the next round sees its effect.
func decide(cfg Config, h history, v view) (plan, history) {
	r := &round{cfg: cfg, view: v, ownSlice: find(v.slices, sliceName(cfg.Node))}
	r.pause = interval
	leaseName := r.ownLease()
	r.history = h.observeHealth(v).observeDefaultSlice(v).
		observeSuspicions(v).observeLeases(v, leaseName)
	for _, s := range v.slices {
		if !s.managedByTwok() && s.Meta.Name != serviceName {
			r.addProblem(ForeignSlice, "stop the controller that writes the slice, then delete the slice",
				"the slice %s belongs to the Service but is not managed by twok", s.Meta.Name)
		}
	}
	if r.ownSlice == nil || r.ownSlice.managedByTwok() {
		r.planWrites(leaseName)
	}
	r.reportEmpty()
	return r.plan, r.history
}

// planWrites runs the steps, the most urgent one first. The first that has a write wins: each later
// one adds none if the plan has one.
func (r *round) planWrites(leaseName string) {
	address, ok := r.chooseAddress()
	if !ok {
		return
	}
	r.published = where(r.slices, func(s slice) bool {
		return s.managedByTwok() && s.wellFormed() && s.AddressType == familyOf(address)
	})
	r.target = netip.AddrPortFrom(address, uint16(r.choosePort(address)))
	if r.localHealth.target != r.target {
		r.localHealth = health{state: Unknown}
	}
	for _, s := range r.others() {
		r.peers = append(r.peers, s.target(), s.pendingTarget())
	}
	r.peers = slices.DeleteFunc(r.peers, func(a netip.AddrPort) bool { return !a.IsValid() })
	r.publish(r.desiredSlice(address, leaseName))
	if len(r.writes) == 0 {
		r.annotateDefaultVersion(r.defaultSliceVersion())
	}
	r.expireDead()
	r.announce()
	r.keepDefaultObjects()
}

// others are the slices of the other nodes.
func (r *round) others() []slice {
	return where(r.published, func(s slice) bool { return s.Meta.Name != sliceName(r.cfg.Node) })
}

// announce writes the annotations by which this publisher informs the others.
func (r *round) announce() {
	if len(r.writes) > 0 || r.ownSlice == nil || !r.ownSlice.wellFormed() || r.dryRun {
		return
	}
	want := r.ownSlice.copy()
	want.annotate(suspicionsAnnotation, strings.Join(r.unreached(), ","))
	want.annotate(nextPortAnnotation, r.nextPort())
	want.annotate(confirmedPortsAnnotation, strings.Join(r.confirmed(), ","))
	if !maps.Equal(want.Meta.Annotations, r.ownSlice.Meta.Annotations) {
		r.addWrite(want, "it announces which addresses it reaches, or which port it wants")
	}
}

// reportEmpty names a Service without a ready endpoint, unless this round fills it.
func (r *round) reportEmpty() {
	fills := r.cfg.Mode == daemon.Enforce && slices.ContainsFunc(r.writes, func(w write) bool {
		return w.slice != nil && w.slice.inService() && w.slice.ready()
	})
	if !fills && !slices.ContainsFunc(r.slices, slice.ready) {
		r.addProblem(ServiceEmpty,
			"set --mode enforce, or restart an apiserver without --endpoint-reconciler-type=none",
			"the Service has no ready endpoint, so no pod reaches the API")
	}
}

// publish brings this node's slice in line with the server's health. want is that slice if the
// server is ready.
func (r *round) publish(want slice) {
	const listenRemedy = "a proxy that is published must listen on this address, not only on loopback"
	switch {
	case r.localHealth.state == Unready:
		r.addProblem(ServerDown, "see the logs of this node's apiserver and etcd; "+listenRemedy,
			"%v is not ready: %s", r.target,
			cmp.Or(r.localHealth.detail, "it has only just started responding"))
	case r.localHealth.state == Unknown && r.localHealth.detail != "" && !r.localHealth.failing():
		r.addProblem(ProbeInconclusive, "check --port, --server-name and the credentials",
			"%v cannot be evaluated, so the slice is left unchanged: %s", r.target, r.localHealth.detail)
	}
	alreadyReady := r.ownSlice != nil && r.ownSlice.ready()
	switch {
	case r.localHealth.state == Ready && (alreadyReady || !r.localHealth.failing()):
		r.publishReady(want, alreadyReady)
	case !r.failsWhileAPIWorks(r.localHealth):
	case r.ownSlice == nil: // the others learn of the zone, and adopt it
		r.addWrite(want.withHints([]string{cmp.Or(want.zone(), noZone)}).withReady(false),
			"the server is not ready")
	case alreadyReady && r.ownSlice.wellFormed():
		r.withdraw(*r.ownSlice, "the server is not ready")
	}
}

// publishReady writes this node's slice as ready, with the zones that are assigned to it.
func (r *round) publishReady(want slice, alreadyReady bool) {
	all := where(r.published, func(s slice) bool { return s.Meta.Name != want.Meta.Name })
	all = append(all, want)
	assignment := assignZones(zonesOf(all), where(all, slice.ready))
	if len(assignment.unassigned) > 0 {
		r.addProblem(TooManyZones, "list fewer --zones, or add a server",
			"an endpoint has room for %d zones, so pods in %s use all ready servers",
			maxHints, strings.Join(assignment.unassigned, ", "))
	}
	want = want.withHints(assignment.hintsOf(want))
	why := "the server is ready"
	heartbeat := true
	upToDate := alreadyReady && reflect.DeepEqual(want, r.ownSlice.copy())
	if upToDate && r.answerNeedsProbe() {
		r.probeNow = !r.localHealth.failing()
	}
	switch {
	case !alreadyReady:
	case !upToDate:
		why = "its zones, its settings or the slice kubernetes have changed"
		heartbeat = false
	case r.mustAnswer():
		why = "the server is ready although another node cannot reach it"
	case r.needsHeartbeat(want, r.at):
		why = "the server is ready although the apiserver's lease is not renewed"
	default:
		return
	}
	if heartbeat {
		// A counter that is no number counts as 0.
		n, _ := strconv.ParseUint(want.Meta.Annotations[heartbeatAnnotation], 10, 64)
		want.annotate(heartbeatAnnotation, strconv.FormatUint(n+1, 10))
	}
	r.addWrite(want, "%s", why)
}

// expireDead withdraws the slice of a dead node, which cannot do so itself.
func (r *round) expireDead() {
	for _, s := range adoptionOrder(r.published) {
		if len(r.writes) == 0 && s.ready() && r.expiredOrScheduleRecheck(s) {
			r.withdraw(s, "its node has no heartbeat, or does not respond")
		}
	}
}

// expiredOrScheduleRecheck says whether a slice is of another node that has no heartbeat, or does
// not answer. If that node still has time to answer, the next round is due when the time is over.
func (r *round) expiredOrScheduleRecheck(s slice) bool {
	if s.Meta.Name == sliceName(r.cfg.Node) {
		return false
	}
	if r.dead(s, r.at) {
		return true
	}
	overdue, left := r.unanswered(s)
	if left > 0 {
		r.pause = min(r.pause, left)
	}
	return overdue
}

// withdraw hands a slice's zones to other ready slices, and then sets it to unready.
func (r *round) withdraw(old slice, why string) {
	name := old.Meta.Name
	rest := where(r.published, func(s slice) bool {
		return s.ready() && s.Meta.Name != name && !r.expiredOrScheduleRecheck(s)
	})
	if len(rest) == 0 {
		r.addProblem(LastReady, "repair an apiserver, or start the publisher next to a healthy one",
			"the slice %s stays ready because no other one is, although %s", name, why)
		return
	}
	assignment := assignZones(zonesOf(r.published), rest)
	adopters := where(assignment.ready, func(s slice) bool {
		return !slices.Equal(s.hints(), assignment.hintsOf(s))
	})
	if len(adopters) == 0 {
		adopters = assignment.ready[:1]
	}
	for _, s := range adopters {
		s = s.withHints(assignment.hintsOf(s))
		// The version makes the text new. A write that changes nothing would not count.
		s.annotate(adoptionAnnotation, name+" at version "+s.Meta.ResourceVersion)
		r.addWrite(s, "it adopts the zones of %s", name)
	}
	r.addWrite(old.withReady(false), "%s", why)
}
