package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
)

// startSideTour shows the commands that need other servers than the tour's pair, at the same time.
// The function that it returns waits for the result.
func startSideTour(t *testing.T, twok string, s surface, stored string) func() {
	side, done := maps.Clone(s), make(chan struct{})
	go func() {
		defer close(done)
		if side["command twok hand-over"] { // it came with the proxy
			t.Run("pair", func(t *testing.T) {
				p := newTour(t, twok, side, stored, lab.External)
				p.proxy()
				p.handOver()
			})
		}
		if side["command twok leader"] {
			t.Run("leader", func(t *testing.T) { tourLeader(t, twok, side, stored) })
		}
		if side["command twok endpoints"] {
			t.Run("endpoints", func(t *testing.T) { tourEndpoints(t, twok, side, stored) })
		}
	}()
	return func() {
		<-done
		maps.Copy(s, side)
	}
}

// daemon runs a long-running command until the test ends. It returns the URL of its health listener
// as soon as the command is ready.
func daemon(t testing.TB, argv ...string) string {
	t.Helper()
	health := lab.FreeAddress(t)
	start(t, nil, append(argv, "--health-listen", health)...)
	awaitOK(t, "http://"+health+"/readyz")
	return "http://" + health
}

func awaitOK(t testing.TB, url string) {
	t.Helper()
	lab.Eventually(t, url, func(ctx context.Context) error {
		resp, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, "GET", url, nil))(t))
		if err != nil {
			return err
		}
		if resp.Body.Close(); resp.StatusCode != http.StatusOK {
			return fmt.Errorf("it answers %s", resp.Status)
		}
		return nil
	})
}

func (p *tour) proxy() {
	tls, servers := p.Config.TLS, p.Site("a").ClientURL+","+p.Site("b").ClientURL
	flags := []string{"--listen", lab.FreeAddress(p), "--cert", tls.AgentCert, "--key", tls.AgentKey,
		"--ca", tls.CA}
	// A server that is down has a detail and a problem.
	p.run("proxy", slices.Concat(flags, []string{"--check", "--servers",
		servers + ",https://" + lab.FreeAddress(p)})...)
	p.seen.addRoutes(p, "proxy",
		daemon(p, slices.Concat([]string{p.twok, "proxy", "--servers", servers}, flags)...))
}

// handOver runs the command as etcd's unit does: beside an armed agent, with that agent's settings
// in the environment, and while nothing would start etcd again.
func (p *tour) handOver() {
	p.WaitForWhole()
	b := p.Site("b")
	b.PauseRestarter()
	health := strings.TrimSuffix(strings.TrimPrefix(b.HealthURL, "http://"), "/health")
	out := printed(p, p.twok, append(p.env, "TWOK_ARBITER="+p.Arbiter, "TWOK_DATA_DIR="+b.DataDir,
		"TWOK_CLIENT_URL="+b.ClientURL, "TWOK_HEALTH_LISTEN="+health), "hand-over")
	if !bytes.Contains(out, []byte(`"handed_over": true`)) {
		p.Fatalf("twok hand-over: %s", out)
	}
	p.seen.addJSON(p, "twok hand-over", out)
	p.inspect("a")
	p.keep("handed-over", "a")
}

const (
	weightsKey  = "/twok/lead"
	weightsFile = "weights.json"
)

// threeMembers starts a cluster, and returns its first member with the flags that lead there.
func threeMembers(t *testing.T) (*lab.Node, []string) {
	nodes := lab.NewNodes(t, "3.7", 3)
	for _, n := range nodes {
		n.Start()
	}
	for _, n := range nodes {
		n.Serving()
	}
	return nodes[0], []string{"--client-url", nodes[0].ClientURL, "--peer-url", nodes[0].PeerURL}
}

func tourLeader(t *testing.T, twok string, s surface, stored string) {
	first, flags := threeMembers(t)
	health := daemon(t, append([]string{twok, "leader", "--weight", "7"}, flags...)...)
	client := first.Client()
	var weights []byte
	lab.Until(t, "the weight is written", func() bool {
		if get, err := client.Get(lab.Context(t), weightsKey); err == nil && len(get.Kvs) > 0 {
			weights = get.Kvs[0].Value
		}
		return weights != nil
	})
	s.addJSON(t, weightsKey, weights)
	write(t, filepath.Join(stored, "leader", weightsFile), weights)
	s.addRoutes(t, "leader", health)
	s.addJSON(t, "twok leader", printed(t, twok, nil, "leader", append(flags, "--check")...))
	s.addJSON(t, "twok status", printed(t, twok, nil, "status", "--endpoints", first.ClientURL,
		"--agents", lab.FreeAddress(t)))
}

// eachReleaseWith is eachRelease for the releases that have stored this kind of thing.
func eachReleaseWith(t *testing.T, kind string, f func(t *testing.T, dir string)) {
	checkout(t)
	for _, stored := range find(t, "testdata", "*", "stored", kind) {
		dir := filepath.Dir(filepath.Dir(stored))
		t.Run(filepath.Base(dir), func(t *testing.T) { f(t, dir) })
	}
}

// A member reads the weight that a released program has stored for another one.
func TestStoredWeights(t *testing.T) {
	t.Parallel()
	lab.Long(t)
	eachReleaseWith(t, "leader", func(t *testing.T, dir string) {
		stored := must(os.ReadFile(filepath.Join(dir, "stored", "leader", weightsFile)))(t)
		first, flags := threeMembers(t)
		client := first.Client()
		for _, m := range must(client.MemberList(lab.Context(t)))(t).Members {
			if m.Name != first.Name {
				value := storedID.ReplaceAllString(string(stored), fmt.Sprintf(`"%x"`, m.ID))
				must(client.Put(lab.Context(t), weightsKey, value))(t)
			}
		}
		out := printed(t, lab.Twok(t), nil, "leader", append(flags, "--check")...)
		var seen struct{ Members []struct{ Weight int } }
		check(t, json.Unmarshal(out, &seen))
		if !slices.Contains(seen.Members, struct{ Weight int }{7}) {
			t.Errorf("no member has the weight of %s: %s", stored, out)
		}
	})
}

var storedID = regexp.MustCompile(`"[0-9a-f]{8,16}"`)
