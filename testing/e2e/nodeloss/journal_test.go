package nodeloss

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// writeKinds name a request by what it asks of the API. The first that matches counts.
var writeKinds = []struct{ kind, resource, text string }{
	{"remove", "DELETE pods", "-twok-"},
	{"force", "DELETE pods", `"gracePeriodSeconds":0`},
	{"delete", "DELETE pods", ""},
	{"mark", "PATCH pods/status", `"False"`},
	{"restore", "PATCH pods/status", ""},
	{"try", "POST pods", "dryRun"},
	{"stand-in", "POST pods", ""},
	{"out-of-service", "PATCH nodes", `out-of-service","value":"twok"`},
	{"taint", "PATCH nodes", "twok/lost"},
	{"untaint", "PATCH nodes", ""},
	{"mark-node", "PATCH nodes/status", "/status/conditions"},
	{"heartbeat", "PATCH nodes/status", "twok/heartbeat"},
	{"suspect", "PATCH nodes/status", "twok/unreached"},
	{"fence", "PATCH nodes/status", "running"},
	{"power-on", "PATCH nodes/status", "powering-on"},
	{"spare", "PATCH nodes/status", "spared"},
	{"note", "PATCH nodes/status", ""},
	{"withdraw", "PATCH endpointslices", "false"},
	{"republish", "PATCH endpointslices", ""},
	{"free", "PATCH leases", ""},
	{"event", "POST events", ""},
}

// Groups of kinds.
const (
	moves     = "taint|stand-in|fence"
	deletions = "delete|force"
	changes   = moves + "|" + deletions + "|mark|withdraw|free|mark-node|out-of-service|power-on"
)

var createdPod = regexp.MustCompile(`"name":"([\w-]+)","generateName"`)

var objectPath = regexp.MustCompile(`/v1(?:/namespaces/[^/]+)?/(\w+)/?([^/]*)(/status)?$`)

// write is a request of a watcher. Tests choose writes by two regular expressions: for the kind,
// and for the subject, which is a machine, the app of a pod, or the first word of another name.
type write struct {
	kind, subject, name string
	began, ended        time.Time
	code                int // 200 for any success; zero: it is under way
}

func (w write) String() string { return w.kind + " " + w.subject }

func (w *write) matches(rule *regexp.Regexp) bool { return rule.MatchString(w.String()) }

func (s *scenario) classify(r *http.Request, body string) *write {
	part := objectPath.FindStringSubmatch(r.URL.Path)
	if created := createdPod.FindStringSubmatch(body); created != nil {
		part[2] = created[1]
	}
	w := &write{kind: "other", name: part[2], began: time.Now()}
	w.subject, _, _ = strings.Cut(strings.TrimPrefix(w.name, s.id+"-"), "-")
	for _, k := range writeKinds {
		if k.resource == r.Method+" "+part[1]+part[3] && strings.Contains(r.URL.String()+body, k.text) {
			w.kind = k.kind
			break
		}
	}
	return w
}

// journal has the writes of a scenario, and the rules for them.
type journal struct {
	rounds atomic.Int32 // that the controller has begun

	mu                           sync.Mutex
	writes                       []*write
	forbidden, rejected, delayed []*regexp.Regexp
	// contested has the kinds that the API has answered after their object was changed. nil: no
	// object is changed.
	contested map[string]bool
}

func choice(kinds, subjects string) *regexp.Regexp {
	return regexp.MustCompile("^(" + kinds + ") (" + subjects + ")$")
}

// forbid fails the test at each attempt of such a write.
func (j *journal) forbid(kinds, subjects string) (lift func()) {
	return j.addRule(&j.forbidden, choice(kinds, subjects))
}

// reject answers such writes as a policy would.
func (j *journal) reject(kinds, subjects string) (lift func()) {
	return j.addRule(&j.rejected, choice(kinds, subjects))
}

// delay keeps such writes under way, as a slow webhook would.
func (j *journal) delay(kinds, subjects string) (lift func()) {
	return j.addRule(&j.delayed, choice(kinds, subjects))
}

func (j *journal) isDelayed(w *write) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.ContainsFunc(j.delayed, w.matches)
}

func (j *journal) addRule(rules *[]*regexp.Regexp, rule *regexp.Regexp) (lift func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	*rules = append(*rules, rule)
	return func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		*rules = slices.DeleteFunc(*rules, func(r *regexp.Regexp) bool { return r == rule })
	}
}

func (s *scenario) begin(w *write) (isRejected, isContested bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.forbidden, w.matches) {
		s.Errorf("forbidden: %s", w)
	}
	// N7. Load can only make this time longer.
	settles := func(o *write) bool {
		return o.kind == "delete" && (o.name == w.name || w.kind != "force") &&
			w.began.Sub(o.began) >= 2*time.Second
	}
	if (w.kind == "force" || w.kind == "out-of-service") && !slices.ContainsFunc(s.writes, settles) {
		s.Errorf("not 2 s after a graceful deletion: %s", w)
	}
	s.writes = append(s.writes, w)
	isContested = s.contested != nil && !s.contested[w.kind] && !isCreation(w.kind)
	return slices.ContainsFunc(s.rejected, w.matches), isContested
}

func isCreation(kind string) bool { return kind == "event" || kind == "try" || kind == "stand-in" }

func (j *journal) endContest(kind string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.contested[kind] = true
}

func (j *journal) end(w *write, code int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	w.code = code
	if code/100 == 2 {
		w.code = http.StatusOK
	}
	w.ended = time.Now()
}

// answered returns the writes that have got this status code.
func (j *journal) answered(code int, kinds, subjects string) (found []write) {
	rule := choice(kinds, subjects)
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, w := range j.writes {
		if w.code == code && rule.MatchString(w.String()) {
			found = append(found, *w)
		}
	}
	return found
}

// await waits until a write has succeeded for each of the subjects.
func (s *scenario) await(kind string, subjects ...string) {
	s.Helper()
	for _, subject := range subjects {
		s.until("twok writes: "+kind+" "+subject,
			func() bool { return len(s.answered(http.StatusOK, kind, subject)) > 0 })
	}
}

func (s *scenario) awaitRounds(n int32) {
	s.Helper()
	n += s.rounds.Load()
	s.until("the controller goes on", func() bool { return s.rounds.Load() > n })
}
