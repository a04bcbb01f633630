package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

const stateFile = "twok-memory.json"

// tour takes a pair through everything that has an output. It knows the program only from outside,
// so that it runs with each release and with any layout of the source.
type tour struct {
	*lab.Pair
	twok   string
	env    []string // the certificates of etcd's client ports
	seen   surface
	stored string // the directory for what the program stored
}

// takeTour adds to s, which has the program's commands already, what the program shows.
func takeTour(t *testing.T, twok string, s surface, stored string) {
	if s["flag twok demo --json"] {
		defer startDemo(t, twok, s)()
	}
	defer startSideTour(t, twok, s, stored)()
	p := newTour(t, twok, s, stored, lab.Supervise)
	p.atRest()
	p.failover()
	p.maintenance()
	p.forced()
	p.forgottenClaim()
	p.byHand()
	p.server()
}

// newTour starts a pair with TLS.
func newTour(t *testing.T, twok string, s surface, stored string, mode lab.Mode) *tour {
	certificates := must(lab.NewCA("pair").TLS(t.TempDir()))(t)
	p := &tour{twok: twok, seen: s, stored: stored, Pair: lab.StartPair(t, "3.7", func(c *lab.Config) {
		c.Twok, c.TLS, c.Dir, c.Mode = twok, certificates, t.TempDir(), mode
	})}
	args := p.Site("a").AgentArgs()
	for _, name := range []string{"cert", "key", "ca"} {
		p.env = append(p.env, "TWOK_CLIENT_"+strings.ToUpper(name)+"="+args[slices.Index(args, "--client-"+name)+1])
	}
	return p
}

// startDemo runs a demo beside the tour. The function that it returns waits for the result.
func startDemo(t *testing.T, twok string, s surface) func() {
	cmd := exec.CommandContext(t.Context(), twok, "demo", "--json", "--json-events", "--etcd-version", "3.7")
	var result, events bytes.Buffer
	path := filepath.Dir(lab.Binary(t, "3.7")) + ":" + os.Getenv("PATH")
	cmd.Env, cmd.Stdout, cmd.Stderr = cleanEnv("PATH="+path), &result, &events
	check(t, cmd.Start())
	return func() {
		if err := cmd.Wait(); err != nil {
			t.Fatalf("twok demo: %v: %s", err, &events)
		}
		s.addJSON(t, "twok demo", result.Bytes())
		for line := range bytes.Lines(events.Bytes()) {
			if line[0] != '{' {
				continue // the first release prints how it builds etcd
			}
			var e map[string]json.RawMessage
			check(t, json.Unmarshal(line, &e))
			if e["agents"] != nil {
				e["agents"] = json.RawMessage("{}") // each is what GET /health gives
			}
			s.addJSON(t, "twok demo --json-events", must(json.Marshal(e))(t))
		}
	}
}

// run takes in what a command prints with --json, if this release has the command. Bad news is an
// output too, so any exit code will do.
func (p *tour) run(command string, args ...string) {
	p.Helper()
	if !p.seen["command twok "+command] {
		return
	}
	p.seen.addJSON(p, "twok "+command,
		printed(p, p.twok, append(p.env, "TWOK_ARBITER="+p.Arbiter), command, args...))
}

// printed is what a command prints with --json, whatever its exit code.
func printed(t testing.TB, twok string, env []string, command string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(lab.Context(t), twok,
		slices.Concat(strings.Fields(command), []string{"--json"}, args)...)
	var said bytes.Buffer
	cmd.Env, cmd.Stderr = cleanEnv(env...), &said
	out, err := cmd.Output()
	if len(out) == 0 {
		t.Fatalf("twok %s %q: %v: %s", command, args, err, &said)
	}
	return out
}

// request returns an answer with its body. header has names and values.
func request(t testing.TB, method, url, body string, header ...string) (*http.Response, []byte) {
	t.Helper()
	q := must(http.NewRequestWithContext(lab.Context(t), method, url, strings.NewReader(body)))(t)
	q.Close = true
	for pair := range slices.Chunk(header, 2) {
		q.Header.Set(pair[0], pair[1])
	}
	resp := must(http.DefaultClient.Do(q))(t)
	defer resp.Body.Close()
	return resp, must(io.ReadAll(resp.Body))(t)
}

var (
	metricType  = regexp.MustCompile(`(?m)^# TYPE (\S+ \S+)$`)
	metricLine  = regexp.MustCompile(`(?m)^(\w+?)(?:_bucket|_sum|_count)?\{(.*)\} `)
	metricLabel = regexp.MustCompile(`(\w+)="`)
)

// addRoutes takes in what the health listener of a long-running command shows now.
func (s surface) addRoutes(t testing.TB, command, base string) {
	t.Helper()
	for _, route := range []string{"/health", "/livez", "/readyz", "/metrics"} {
		resp, body := request(t, "GET", base+route, "")
		if resp.StatusCode == http.StatusOK {
			s.add("route", command, "GET", route)
		}
		if route == "/health" {
			s.addJSON(t, strings.TrimPrefix(command+" GET /health", "agent "), body)
		}
		for _, m := range metricType.FindAllSubmatch(body, -1) {
			s.add("metric", string(m[1]))
		}
		for _, m := range metricLine.FindAllSubmatch(body, -1) {
			for _, label := range metricLabel.FindAllSubmatch(m[2], -1) {
				s.add("metric-label", string(m[1]), string(label[1]))
			}
		}
	}
}

// inFileName matches an ID, a generation or a time, and the suffix of a name that was taken.
var inFileName = regexp.MustCompile(`[0-9a-f]{8,}(T\w+)?(\.\d+)?Z?|\d+`)

// addFiles takes in the names of the files that an agent leaves in a data directory.
func (s surface) addFiles(t testing.TB, dataDir string) {
	for _, pattern := range []string{"twok-*.lock", "twok-*.json", "twok-postmortem",
		"twok-postmortem/*.json", "member/wal.before-*", "member.set-aside-overridden-*"} {
		for _, name := range must(fs.Glob(os.DirFS(dataDir), pattern))(t) {
			s.add("file", inFileName.ReplaceAllString(name, "N"))
		}
	}
}

// inspect adds to the surface what the agents of these sites, their files and the record show now.
func (p *tour) inspect(sites ...string) {
	var agents []string
	for _, name := range sites {
		base := strings.TrimSuffix(p.Site(name).HealthURL, "/health")
		agents = append(agents, strings.TrimPrefix(base, "http://"))
		p.seen.addRoutes(p, "agent", base)
		dir := p.Site(name).DataDir
		p.seen.addFiles(p, dir)
		p.seen.addJSON(p, stateFile, must(os.ReadFile(filepath.Join(dir, stateFile)))(p))
		for _, file := range must(filepath.Glob(filepath.Join(dir, "twok-postmortem", "*.json")))(p) {
			p.seen.addJSON(p, "postmortem", must(os.ReadFile(file))(p))
		}
	}
	p.run("arbiter show")
	p.run("arbiter history")
	p.run("status", "--endpoints", p.Site(sites[0]).ClientURL, "--agents", strings.Join(agents, ","),
		"--timeout", "1s")
}

// keep stores the record, and the token and the state file of a site.
func (p *tour) keep(moment, site string) {
	_, record := request(p, "GET", p.Arbiter, "")
	var token []byte
	lab.Eventually(p, "the token", func(ctx context.Context) error {
		resp, err := p.Client(site).Get(ctx, "/twok/pair")
		if err == nil && len(resp.Kvs) > 0 {
			token = resp.Kvs[0].Value
		}
		return err
	})
	p.seen.addJSON(p, "record", record)
	p.seen.addJSON(p, "token", token)
	p.keepReports(moment, site)
	for name, data := range map[string][]byte{"record.json": record, "token.json": token,
		stateFile: must(os.ReadFile(filepath.Join(p.Site(site).DataDir, stateFile)))(p)} {
		write(p, filepath.Join(p.stored, moment, name), data)
	}
}

func (p *tour) put(site string, keys ...string) {
	for _, key := range keys {
		lab.Eventually(p, "a write at "+site, func(ctx context.Context) error {
			_, err := p.Client(site).Put(ctx, key, "at "+site+" "+arbiter.NewNonce())
			return err
		})
	}
}

// aloneByCut cuts the link and waits until one member leads alone, confirmed in the record.
func aloneByCut(p *lab.Pair) (survivor, loser string) {
	before := p.WaitForWhole().Generation
	p.CutLink()
	lab.Eventually(p, "one member leads alone", func(ctx context.Context) error {
		r, err := p.Record(ctx)
		if err != nil || r.Generation == before || r.Confirmed.Index == 0 {
			return fmt.Errorf("generation %d, confirmed %v, %v", r.Generation, r.Confirmed, err)
		}
		survivor = r.Survivor.Name
		return nil
	})
	return survivor, lab.Other(survivor)
}

func (p *tour) atRest() {
	p.put("a", "/shared")
	p.run("version")
	p.run("arbiter init", "--client-url", p.Site("a").ClientURL)
	p.run("arbiter probe", "--rounds", "2")
	p.run("agent", append([]string{"--check"}, p.Site("a").AgentArgs()[2:]...)...)
	p.inspect("a", "b")
	p.keep("new", "a")
}

func (p *tour) failover() {
	survivor, loser := aloneByCut(p.Pair)
	p.inspect(survivor)
	if *record != "" && p.seen["command twok kubeadm"] { // the field came with it, and takes seconds
		lab.Until(p, "the loser fails to reach the survivor", func() bool {
			_, health := request(p, "GET", p.Site(loser).HealthURL, "")
			p.seen.addJSON(p, "GET /health", health)
			return p.seen["json GET /health .survivor_error"]
		})
	}
	p.keep("alone", survivor)
	p.HealLink()
	p.WaitForWhole()
	p.inspect("a", "b")
	p.keep("returned", survivor)
}

func (p *tour) maintenance() {
	if !p.seen["command twok drain"] {
		return
	}
	p.run("pause", "--for", "1h", "--reason", "new switch")
	p.inspect("a")
	p.keep("paused", "a")
	p.run("resume")
	p.WaitForWhole()
	p.run("drain", "--endpoints", p.Site("a").ClientURL, "b")
	p.inspect("a")
	p.keep("drained", "a")
	p.run("undrain")
}

func (p *tour) forced() {
	survivor, loser := aloneByCut(p.Pair)
	p.put(survivor, "/shared", "/lost", "/lost")
	p.inspect(survivor)
	p.Must(p.Site(survivor).Kill())
	p.run("wal inspect", "--tail", "1000", p.Site(survivor).DataDir)
	p.run("arbiter claim", "--accept-data-loss", "--yes", "--override-live-survivor", "--member", loser,
		"--endpoints", p.Site(loser).ClientURL, "--data-dir", p.Site(loser).DataDir)
	p.HealLink()
	p.Must(p.Site(survivor).Start())
	p.WaitForWhole()
	p.run("lost-writes", "--endpoints", p.Site(loser).ClientURL,
		"--data-dir", find(p, p.Site(survivor).DataDir, "member.set-aside-overridden-*")[0])
	p.inspect("a", "b")
	p.keep("forced", loser)
	p.keepForcedClaims(loser)
	p.run("arbiter bump-revision")
}

func (p *tour) byHand() {
	leader := p.LeaderSite()
	p.put(leader, "/last")
	p.Must(p.Site(leader).Kill())
	p.Must(p.Site(lab.Other(leader)).Kill())
	p.run("wal survive", p.Site(leader).DataDir)
}

// served is a value as the server gave it.
type served struct{ ETag, Value string }

// server stores the arbiter's directory with what it served, and tries its routes.
func (p *tour) server() {
	p.Must(p.KillArbiter())
	dir := filepath.Join(p.Config.Dir, "arbiter")
	url, ready := serve(p, p.twok, nil, "--listen", "127.0.0.1:0", "--dir", dir, "--json")
	p.seen.addJSON(p, "twok arbiter serve", ready)
	if resp, _ := request(p, "GET", url+"healthz", ""); resp.StatusCode == http.StatusOK {
		p.seen.add("route serve GET /healthz")
	}
	if resp, _ := request(p, "PUT", url+"other", "x", "If-None-Match", "*"); resp.StatusCode == http.StatusCreated {
		p.seen.add("route serve PUT /NAME")
	}
	values := map[string]served{"pair": {}, "pair.probe.cli": {}, "other": {}}
	for name := range maps.Keys(values) {
		resp, body := request(p, "GET", url+name, "")
		if resp.StatusCode != http.StatusOK {
			p.Fatalf("GET /%s: %s", name, resp.Status)
		}
		values[name] = served{resp.Header.Get("ETag"), string(body)}
	}
	p.seen.add("route serve GET /NAME")
	to := filepath.Join(p.stored, "server")
	p.Must(os.RemoveAll(to))
	p.Must(os.CopyFS(filepath.Join(to, "dir"), os.DirFS(dir)))
	write(p, filepath.Join(to, "served.json"), must(json.MarshalIndent(values, "", "  "))(p))
}
