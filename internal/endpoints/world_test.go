package endpoints

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
	"twok/internal/suspicion"
	"twok/testing/lab/consumer"
)

// store keeps objects as the API does: by version, and through JSON.
type store struct {
	slices  map[string]slice
	legacy  *kube.Endpoints
	version int

	consumers map[string]consumer.Consumer // they get each event
	starved   []string                     // the consumers that an event has left without a backend
}

// notify gives the consumers the present state of a slice.
func (s *store) notify(name string) {
	var event *consumer.Slice
	if x, ok := s.slices[name]; ok {
		event = new(convert[consumer.Slice](x))
	}
	for who, c := range s.consumers {
		had := len(c.Route("")) > 0
		c.Apply(name, event)
		if had && len(c.Route("")) == 0 {
			s.starved = append(s.starved, who)
		}
	}
}

func (s *store) remove(name string) {
	delete(s.slices, name)
	s.notify(name)
}

func viaJSON[T slice | kube.Endpoints](in T) T { return convert[T](in) }

func convert[To, From slice | kube.Endpoints | consumer.Slice](in From) (out To) {
	b, err := json.Marshal(in)
	if err == nil {
		err = json.Unmarshal(b, &out)
	}
	if err != nil {
		panic(err)
	}
	return out
}

// write is false on a conflict. A write that changes nothing keeps the version.
func (s *store) write(w write) bool {
	s.version++
	version := strconv.Itoa(s.version)
	if w.legacy != nil {
		l, have := viaJSON(*w.legacy), ""
		if s.legacy != nil {
			have = s.legacy.Meta.ResourceVersion
		}
		if l.Meta.ResourceVersion != have {
			return false
		}
		l.Meta.ResourceVersion, s.legacy = version, &l
		return true
	}
	next := viaJSON(*w.slice)
	next.APIVersion = ""
	next.Kind = ""
	old := s.slices[next.Meta.Name]
	if next.Meta.ResourceVersion != old.Meta.ResourceVersion {
		return false
	}
	if w.deletes {
		s.remove(next.Meta.Name)
	} else if !reflect.DeepEqual(old, next) {
		next.Meta.ResourceVersion = version
		s.slices[next.Meta.Name] = next
		s.notify(next.Meta.Name)
	}
	return true
}

// edit changes or creates a slice as somebody else would.
func (s *store) edit(name string, change func(*slice)) {
	x := viaJSON(s.slices[name]).copy()
	x.Meta.Name = name
	change(&x)
	s.write(write{slice: &x})
}

func (s *store) inService() (all []slice) {
	for _, name := range slices.Sorted(maps.Keys(s.slices)) {
		all = append(all, s.slices[name])
	}
	return where(all, slice.inService)
}

// reconcile is what an apiserver without the flag does.
func (s *store) reconcile(family string, addresses ...string) {
	s.edit(serviceName, func(x *slice) {
		x.Meta.Labels = map[string]string{serviceLabel: serviceName}
		x.Meta.Annotations = nil
		x.AddressType = "IPv4" // also in an IPv6 cluster, if it is empty
		x.Ports = nil
		x.Endpoints = nil
		for _, a := range addresses {
			x.AddressType = family
			x.Ports = https(6443)
			x.Endpoints = append(x.Endpoints, kube.Endpoint{Addresses: []string{a}})
		}
	})
}

// machine is a control-plane node.
type machine struct {
	cfg     Config
	zone    string
	address netip.Addr

	down       bool // the whole node
	serverDown bool // the apiserver
	reconciles bool
	stopped    bool // the publisher
	noAPI      bool // the publisher does not reach the API
	lease      kube.Lease

	history      history
	health       health
	reachability map[netip.AddrPort]suspicion.Reachability
	cutFrom      []*machine
	early        view // what a round reads before the slices
	pending      []write
	last         plan
}

// world runs publishers on a store in steps of time.
type world struct {
	testing.TB
	store
	machines   []*machine
	now        time.Time
	ticks      int
	family     string
	frozen     bool   // nobody can write
	closedPort uint16 // nothing listens there
	firewall   bool   // only the port 6443 is open between the nodes
	racing     bool   // apiservers and publishers may leave Cilium without a backend for a moment
	writes     int
	log        []string
}

const tick = 250 * time.Millisecond

// newWorld takes machines such as "a", "a2:a" (in zone a), "b:" (no zone) and "c*" (a witness).
func newWorld(t testing.TB, family string, machines ...string) *world {
	w := &world{TB: t, store: store{slices: map[string]slice{}}, now: time.Unix(1e9, 0), family: family}
	w.consumers = consumer.All()
	for i, text := range machines {
		m := &machine{cfg: Defaults(), address: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})}
		if family == "IPv6" {
			m.address = netip.MustParseAddr(fmt.Sprint("fd00::", i+1))
		}
		text, m.cfg.Fallback = strings.CutSuffix(text, "*")
		var given bool
		m.cfg.Node, m.zone, given = strings.Cut(text, ":")
		if !given {
			m.zone = m.cfg.Node
		}
		m.lease.Meta = metav1.ObjectMeta{Name: "apiserver-" + m.cfg.Node, Labels: map[string]string{hostnameLabel: m.cfg.Node}}
		m.lease.Spec.Renewed = "at the start"
		w.machines = append(w.machines, m)
	}
	w.reconcile(family, w.addresses(func(*machine) bool { return true })...)
	t.Cleanup(func() {
		// With one address no order of the writes helps. They follow each other at once.
		if len(w.starved) > 0 && !w.racing && len(w.machines) > 1 {
			t.Errorf("without a backend: %q", w.starved)
		}
		if t.Failed() {
			t.Log(strings.Join(w.log[max(0, len(w.log)-60):], "\n"))
		}
	})
	return w
}

func (w *world) at(name string) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.cfg.Node == name })]
}

func (w *world) addresses(of func(*machine) bool) (all []string) {
	for _, m := range w.machines {
		if of(m) {
			all = append(all, m.address.String())
		}
	}
	return all
}

func (m *machine) up() bool { return !m.down && !m.serverDown }

// serves says whether the wanted port works.
func (w *world) serves(m *machine) bool { return w.servesAt(m, uint16(m.cfg.Port)) }

// servesAt takes any other port than 6443 for a proxy's.
func (w *world) servesAt(m *machine, port uint16) bool {
	return port != w.closedPort && (m.up() || !m.down && port != 6443 && slices.ContainsFunc(w.machines, (*machine).up))
}

func target(m *machine, port uint16) netip.AddrPort { return netip.AddrPortFrom(m.address, port) }

func (w *world) cut(a, b string) {
	w.at(a).cutFrom = append(w.at(a).cutFrom, w.at(b))
	w.at(b).cutFrom = append(w.at(b).cutFrom, w.at(a))
}

// probePeers is one probe of each address that a publisher follows.
func (w *world) probePeers(m *machine) {
	results := map[netip.AddrPort]suspicion.Reachability{}
	for _, peer := range m.last.peers {
		results[peer] = suspicion.Reachability{Misses: m.reachability[peer].Misses + 1, EverReached: m.reachability[peer].EverReached}
		for _, o := range w.machines {
			open := !slices.Contains(m.cutFrom, o) && (!w.firewall || peer.Port() == 6443)
			if o.address == peer.Addr() && open && w.servesAt(o, peer.Port()) {
				results[peer] = suspicion.Reachability{LastProbeOK: true, EverReached: true}
			}
		}
	}
	m.reachability = results
}

func (w *world) logf(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%7.2fs ", float64(w.ticks)*tick.Seconds())+fmt.Sprintf(format, args...))
}

// restart restarts an apiserver. One that reconciles takes its address out when it ends.
func (w *world) restart(m *machine, reconciles bool) {
	was := m.reconciles
	m.reconciles = false
	if was {
		w.reconcile(w.family, w.addresses(func(o *machine) bool { return o.reconciles && o.up() })...)
	}
	m.reconciles = reconciles
	m.lease.Spec.Holder = strconv.Itoa(w.ticks)
}

// pass lets one tick pass for apiservers and probes.
func (w *world) pass() {
	w.now = w.now.Add(tick)
	w.ticks++
	for i, m := range w.machines {
		if (w.ticks+7*i)%40 == 0 && m.up() && !w.frozen {
			m.lease.Spec.Renewed = w.now.String()
			if m.reconciles {
				w.reconcile(w.family, w.addresses(func(o *machine) bool { return o.reconciles && o.up() })...)
			}
		}
		if m.down || m.stopped {
			m.history = history{}
			m.health = health{}
			m.early = view{}
			m.pending = nil
			m.last = plan{}
			m.reachability = nil
		} else if ((w.ticks+i)%4 == 0 || m.last.probeNow) && m.last.target.IsValid() {
			state := map[bool]State{true: Ready, false: Unready}[w.servesAt(m, m.last.target.Port())]
			m.health = m.health.after(probeResult{target: m.last.target, at: w.now, state: state})
		}
		if (w.ticks+i)%2 == 0 {
			w.probePeers(m)
		}
	}
}

func (w *world) nodeOf(m *machine) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: m.cfg.Node, UID: "uid", Labels: map[string]string{zoneLabel: m.zone}}}
	n.Status.Addresses = []corev1.NodeAddress{{Type: "Hostname", Address: m.cfg.Node}, {Type: "InternalIP", Address: m.address.String()}}
	return n
}

// readEarly reads all but the slices.
func (w *world) readEarly(m *machine) view {
	v := view{
		node: w.nodeOf(m), local: []netip.Addr{m.address}, legacy: w.legacy,
		leasesRead: true, defaultSliceRead: true, legacyRead: true,
	}
	if defaultSlice, ok := w.slices[serviceName]; ok {
		v.defaultSlice = &defaultSlice
	}
	for _, o := range w.machines {
		v.leases = append(v.leases, o.lease)
	}
	return v
}

// view is what a machine would read now.
func (w *world) view(m *machine) view {
	v := w.readEarly(m)
	v.at = w.now
	v.slices = w.inService()
	v.localHealth = m.health
	v.reachability = m.reachability
	return v
}

// step lets a publisher make one request.
func (w *world) step(m *machine) {
	switch {
	case m.down || m.stopped || m.noAPI || !slices.ContainsFunc(w.machines, (*machine).up):
		m.early = view{}
		m.pending = nil
	case len(m.pending) > 0:
		next := m.pending[0]
		m.pending = m.pending[1:]
		if w.frozen || !w.checkedWrite(m, next) {
			m.pending = nil
		}
	case !m.early.leasesRead:
		m.early = w.readEarly(m)
	default:
		v := m.early
		v.at = w.now
		v.slices = w.inService()
		v.localHealth = m.health
		v.reachability = m.reachability
		m.last, m.history = decide(m.cfg, m.history, v)
		m.early = view{}
		m.pending = m.last.writes
	}
}

// checkedWrite checks what must hold after each single write.
func (w *world) checkedWrite(m *machine, x write) bool {
	ready := func(of func(slice) bool) bool {
		return slices.ContainsFunc(where(w.inService(), of), slice.ready)
	}
	all := func(slice) bool { return true }
	hadOurs, hadAny := ready(slice.managedByTwok), ready(all)
	var old slice
	if x.slice != nil {
		old = w.slices[x.slice.Meta.Name]
	}
	if old.AddressType != "" && old.Meta.ResourceVersion == x.slice.Meta.ResourceVersion &&
		old.AddressType != x.slice.AddressType {
		w.Fatalf("%s has changed the family of %s, which the API refuses", m.cfg.Node, x.name())
	}
	ok := w.write(x)
	w.writes++
	w.logf("%s writes %s (%s): %v: %s", m.cfg.Node, x.name(), x.why, ok, w.picture())
	if hadOurs && !ready(slice.managedByTwok) || hadAny && !ready(all) {
		w.Fatal("the last ready endpoint is gone")
	}
	if s := x.slice; ok && s != nil && s.managedByTwok() {
		if n := len(s.hints()); n < 1 || n > maxHints {
			w.Fatalf("%s has %d hints", s.Meta.Name, n)
		}
		if s.ready() && !old.ready() && s.Meta.Name != sliceName(m.cfg.Node) {
			w.Fatalf("%s has called %s ready", m.cfg.Node, s.Meta.Name)
		}
	}
	return ok
}

// run lets time pass. In each tick each publisher finishes a round.
func (w *world) run(d time.Duration) {
	for range d / tick {
		w.pass()
		for _, m := range w.machines {
			for w.step(m); m.early.leasesRead || len(m.pending) > 0; {
				w.step(m)
			}
		}
	}
}

// picture shows the Service, such as "default a=a !b=b c=c,b". An unready slice has a "!".
func (w *world) picture() string {
	var parts []string
	for _, s := range w.inService() {
		if name := strings.TrimPrefix(s.Meta.Name, serviceName+"-"); !s.managedByTwok() || !s.wellFormed() {
			parts = append(parts, strings.Replace(name, serviceName, "default", 1))
		} else {
			parts = append(parts, map[bool]string{false: "!"}[s.ready()]+name+"="+strings.Join(s.hints(), ","))
		}
	}
	return strings.Join(parts, " ")
}

func (w *world) shows(want string) {
	w.Helper()
	if got := w.picture(); got != want {
		w.Fatalf("the Service is %q, want %q", got, want)
	}
}

// route returns the addresses that pods of a zone are sent to, on which all consumers must agree.
func (w *world) route(zone string) (addresses []string) {
	w.Helper()
	want := w.consumers["kube-proxy"].Route(zone)
	for who, c := range w.consumers {
		if got := c.Route(zone); !slices.Equal(got, want) {
			w.Fatalf("%s: %s sends zone %s to %v, and kube-proxy to %v", w.picture(), who, zone, got, want)
		}
	}
	for _, target := range want {
		addresses = append(addresses, netip.MustParseAddrPort(target).Addr().String())
	}
	return addresses
}

// writesNothingFor checks that nothing is written for a while.
func (w *world) writesNothingFor(d time.Duration) {
	w.Helper()
	before := w.writes
	w.run(d)
	if w.writes != before {
		w.Fatalf("%d writes at rest", w.writes-before)
	}
}

func codesOf(problems []Problem) string {
	var all []string
	for _, p := range problems {
		all = append(all, string(p.Code))
	}
	return strings.Join(all, " ")
}
