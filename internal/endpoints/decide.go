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

	"twok/internal/daemon"
)

// view is all that decide looks at.
type view struct {
	at     time.Time // when the slices were read
	slices []slice   // those in the Service
	own    verdict
	local  []netip.Addr             // this machine's addresses
	reach  map[netip.AddrPort]reach // of the other nodes
	dryRun bool                     // nothing is written, so no other node would confirm a port

	leases     []lease
	leasesRead bool

	// These three are read rarely, and before the slices. Nil means that there is no such object.
	// The last two may be written only in a round that has read them.
	node                  *node
	stock                 *slice
	legacy                *legacy
	stockRead, legacyRead bool
}

// write creates an object, or replaces the version that it names. One of the two objects is set.
type write struct {
	why    string
	slice  *slice
	legacy *legacy
}

// plan is the result of a round.
type plan struct {
	// writes are made in their order. After one that fails, the rest must not be made.
	writes   []write
	target   netip.AddrPort   // to be probed; zero if there is nothing to publish
	peers    []netip.AddrPort // of the other nodes, to be probed
	probeNow bool             // the own server, ahead of its interval
	pause    time.Duration    // the longest time until the next round
	problems []Problem
}

// round is the work of one call of decide.
type round struct {
	cfg Config
	view
	memory
	plan
	mine    *slice  // nil until it is created
	servers []slice // the publishers' slices that kube-proxy uses, the own one too
}

func (r *round) say(code Code, remedy, format string, args ...any) {
	r.problems = append(r.problems, problem(code, remedy, format, args...))
}

func (r *round) put(s slice, format string, args ...any) {
	r.writes = append(r.writes, write{why: fmt.Sprintf(format, args...), slice: &s})
}

// decide is the whole policy. A plan makes one change, and the next round sees its effect.
func decide(cfg Config, m memory, v view) (plan, memory) {
	r := &round{cfg: cfg, view: v, mine: find(v.slices, sliceName(cfg.Node))}
	r.pause = interval
	leaseName := r.ownLease()
	r.memory = m.seeVerdict(v).seeStock(v).seeSuspicions(v).seeLeases(v, leaseName)
	for _, s := range v.slices {
		if !s.ours() && s.Meta.Name != serviceName {
			r.say(ForeignSlice, "stop the program that writes it, and delete it",
				"the slice %s is in the Service and is not twok's", s.Meta.Name)
		}
	}
	if r.mine == nil || r.mine.ours() {
		r.work(leaseName)
	}
	r.reportEmpty()
	return r.plan, r.memory
}

// work takes the most urgent step that has something to write.
func (r *round) work(leaseName string) {
	address, ok := r.locate()
	if !ok {
		return
	}
	r.servers = where(r.slices, func(s slice) bool {
		return s.ours() && s.sound() && s.AddressType == familyOf(address)
	})
	r.target = netip.AddrPortFrom(address, uint16(r.choosePort(address)))
	if r.own.target != r.target {
		r.own = verdict{state: Unknown}
	}
	for _, s := range r.others() {
		r.peers = append(r.peers, s.target(), s.announced())
	}
	r.peers = slices.DeleteFunc(r.peers, func(a netip.AddrPort) bool { return !a.IsValid() })
	r.publish(r.describe(address, leaseName))
	if len(r.writes) == 0 {
		r.noteStock(r.stockVersion())
	}
	r.buryDead()
	r.announce()
	r.keepStock()
}

// others are the slices of the other nodes.
func (r *round) others() []slice {
	return where(r.servers, func(s slice) bool { return s.Meta.Name != sliceName(r.cfg.Node) })
}

// announce writes what this publisher has to tell the others.
func (r *round) announce() {
	if len(r.writes) > 0 || r.mine == nil || !r.mine.sound() || r.dryRun {
		return
	}
	want := r.mine.copy()
	want.Meta.note(unreachedNote, strings.Join(r.unreached(), ","))
	want.Meta.note(nextPortNote, r.nextPort())
	want.Meta.note(reachedNote, strings.Join(r.confirmed(), ","))
	if !maps.Equal(want.Meta.Annotations, r.mine.Meta.Annotations) {
		r.put(want, "it tells the others which addresses it reaches, or which port it wants")
	}
}

// reportEmpty names a Service without a ready endpoint, unless this round fills it.
func (r *round) reportEmpty() {
	fills := r.cfg.Mode == daemon.Enforce && slices.ContainsFunc(r.writes, func(w write) bool {
		return w.slice != nil && w.slice.inService() && w.slice.ready()
	})
	if !fills && !slices.ContainsFunc(r.slices, slice.ready) {
		r.say(ServiceEmpty, "set the mode enforce, or restart an apiserver without "+
			"--endpoint-reconciler-type=none",
			"the Service has no ready endpoint, so no pod reaches the API")
	}
}

// publish brings the own slice in line with the verdict. want is that slice if the server is ready.
func (r *round) publish(want slice) {
	const hint = "a proxy that is published must listen on this address, not only on loopback"
	switch {
	case r.own.state == Unready:
		r.say(ServerDown, "see the logs of this node's apiserver and etcd; "+hint,
			"%v is not ready: %s", r.target, cmp.Or(r.own.detail, "it has only begun to answer"))
	case r.own.state == Unknown && r.own.detail != "" && !r.own.failing():
		r.say(NoVerdict, "check --port, --server-name and the credentials",
			"%v cannot be evaluated, so the slice stays as it is: %s", r.target, r.own.detail)
	}
	listed := r.mine != nil && r.mine.ready()
	switch {
	case r.own.state == Ready && (listed || !r.own.failing()):
		r.offer(want, listed)
	case !r.failsAlone(r.own):
	case r.mine == nil: // the others learn of the zone, and adopt it
		r.put(want.withHints([]string{cmp.Or(want.zone(), noZone)}).withReady(false),
			"the server is not ready")
	case listed && r.mine.sound():
		r.withdraw(*r.mine, "the server is not ready")
	}
}

// offer writes the own slice as ready, with its share of the zones.
func (r *round) offer(want slice, listed bool) {
	all := append(where(r.servers, func(s slice) bool { return s.Meta.Name != want.Meta.Name }), want)
	sh := share(zonesOf(all), where(all, slice.ready))
	if len(sh.nobody) > 0 {
		r.say(TooManyZones, "name fewer --zones, or add a server",
			"an endpoint has room for %d zones, so pods in %s use all ready servers",
			maxHints, strings.Join(sh.nobody, ", "))
	}
	want = want.withHints(sh.hintsOf(want))
	why, beat := "the server is ready", true
	switch {
	case !listed:
	case !reflect.DeepEqual(want, r.mine.copy()):
		why, beat = "its zones, its settings or the slice kubernetes have changed", false
	case r.answers():
		why = "the server is ready although another node does not reach it"
	case r.mustBeat(want, r.at):
		why = "the server is ready although the apiserver's lease is not renewed"
	default:
		return
	}
	if beat {
		n, _ := strconv.ParseUint(want.Meta.Annotations[beatNote], 10, 64) // nonsense counts as 0
		want.Meta.note(beatNote, strconv.FormatUint(n+1, 10))
	}
	r.put(want, "%s", why)
}

// buryDead withdraws the slice of a node that cannot do so itself.
func (r *round) buryDead() {
	for _, s := range inOrder(r.servers) {
		if len(r.writes) == 0 && s.ready() && r.gone(s) {
			r.withdraw(s, "its node shows no sign of life")
		}
	}
}

func (r *round) gone(s slice) bool {
	return s.Meta.Name != sliceName(r.cfg.Node) && (r.dead(s, r.at) || r.unanswered(s))
}

// withdraw hands a slice's zones to other ready slices, and then sets it to unready.
func (r *round) withdraw(old slice, why string) {
	name := old.Meta.Name
	rest := where(r.servers, func(s slice) bool {
		return s.ready() && s.Meta.Name != name && !r.gone(s)
	})
	if len(rest) == 0 {
		r.say(LastReady, "repair an apiserver, or start the publisher beside one that works",
			"the slice %s stays ready because no other one is, although %s", name, why)
		return
	}
	sh := share(zonesOf(r.servers), rest)
	heirs := where(sh.ready, func(s slice) bool { return !slices.Equal(s.hints(), sh.hintsOf(s)) })
	if len(heirs) == 0 {
		heirs = sh.ready[:1]
	}
	for _, s := range heirs {
		s = s.withHints(sh.hintsOf(s))
		// The version makes the text new. A write that changes nothing would not count.
		s.Meta.note(relievedNote, name+" at version "+s.Meta.ResourceVersion)
		r.put(s, "it relieves %s", name)
	}
	r.put(old.withReady(false), "%s", why)
}
