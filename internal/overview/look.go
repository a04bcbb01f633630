package overview

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"twok/arbiter"
	"twok/internal/agent"
	"twok/internal/etcdapi"
	"twok/internal/force"
)

// Config says where to look. An empty field is found from the answers, or that part is not asked.
type Config struct {
	Endpoints  []string // client URLs of one member or of both
	Agents     []string // HOST:PORT of the agents' health endpoints
	HealthPort string   // asked at each member's host as well
	Dialer     *etcdapi.Dialer
	Arbiter    arbiter.Register // nil: not asked
	Timeout    time.Duration    // of each question
}

// Pair is what was seen.
type Pair struct {
	Protected bool     `json:"protected"`
	Outlook   string   `json:"outlook"` // what happens if the link is cut now
	Members   []Member `json:"members"`
	Arbiter   Arbiter  `json:"arbiter"`
	Unseen    []string `json:"unseen"` // endpoints that did not answer, with the reason
}

// Member is one site of the pair. Facts that nobody told are null.
type Member struct {
	ID      string  `json:"id"`
	Name    string  `json:"name"`
	Role    string  `json:"role"` // as its agent says, else as its etcd does
	Version string  `json:"version"`
	Behind  *uint64 `json:"behind"` // entries that the leader has applied and this member has not
	Etcd    string  `json:"etcd"`   // "ok", or why it did not answer
	Agent   string  `json:"agent"`  // "ok", or why it did not answer
	Armed   *bool   `json:"armed"`
	Reason  string  `json:"reason"` // why not armed
	Remedy  string  `json:"remedy"`

	leads   bool
	applied uint64
}

// Arbiter is the record as it was read.
type Arbiter struct {
	URL     string          `json:"url"`
	State   string          `json:"state"` // "ok", "not asked", or why it was not read
	Latency time.Duration   `json:"latency_ns"`
	Words   []string        `json:"words"`  // what the record means
	Stored  json.RawMessage `json:"record"` // as it is stored; null if it was not read
	Record  *arbiter.Record `json:"-"`
}

// health is the answer of one agent.
type health struct {
	at  string
	st  agent.Status
	err error
}

// Look asks everything that it can find, all at the same time, twice at most: first what the
// configuration names, then the members that the first answers name.
func Look(ctx context.Context, cfg Config) Pair {
	var p Pair
	read := make(chan Arbiter, 1)
	go func() { read <- readRecord(ctx, cfg) }()

	see := func(urls []string) []force.Answer {
		ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
		defer cancel()
		return force.Survey(ctx, cfg.Dialer, urls)
	}
	nodes := see(cfg.Endpoints)
	var more []string
	known := map[uint64]bool{}
	for _, n := range nodes {
		known[n.Member] = true
	}
	for _, n := range nodes {
		for _, m := range n.Members {
			if !known[m.ID] {
				known[m.ID] = true
				more = append(more, m.ClientURLs...)
			}
		}
	}
	nodes = append(nodes, see(more)...)
	p.Members, p.Unseen = members(nodes, askAgents(ctx, cfg, agentsOf(cfg, nodes)))
	p.Arbiter = <-read
	return p
}

// askAgents asks all of them at the same time.
func askAgents(ctx context.Context, cfg Config, at []string) []health {
	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	hs := make([]health, len(at))
	var wg sync.WaitGroup
	for i, at := range at {
		wg.Go(func() {
			st, err := AskAgent(ctx, at)
			hs[i] = health{at, st, err}
		})
	}
	wg.Wait()
	return hs
}

func readRecord(ctx context.Context, cfg Config) Arbiter {
	if cfg.Arbiter == nil {
		return Arbiter{State: "not asked"}
	}
	a := Arbiter{URL: fmt.Sprint(cfg.Arbiter), State: "ok"}
	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	began := time.Now()
	data, v, err := cfg.Arbiter.Read(ctx)
	a.Latency = time.Since(began)
	if err == nil && !v.Exists() {
		err = errors.New("the register holds no record")
	}
	if err == nil {
		var rec arbiter.Record
		if rec, err = arbiter.Decode(data); err == nil {
			a.Record, a.Stored = &rec, data
		}
	}
	if err != nil {
		a.State = err.Error()
	}
	return a
}

// agentsOf are the health endpoints to ask.
func agentsOf(cfg Config, nodes []force.Answer) []string {
	if len(cfg.Agents) > 0 {
		return cfg.Agents
	}
	var at []string
	add := func(raw string) {
		if u, err := url.Parse(raw); err == nil && u.Hostname() != "" {
			at = append(at, net.JoinHostPort(u.Hostname(), cfg.HealthPort))
		}
	}
	for _, n := range nodes {
		add(n.URL)
		for _, m := range n.Members {
			for _, u := range m.ClientURLs {
				add(u)
			}
		}
	}
	slices.Sort(at)
	return slices.Compact(at)
}

// AskAgent is what the agent with this health endpoint (HOST:PORT) says of itself.
func AskAgent(ctx context.Context, at string) (st agent.Status, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at+"/health", nil)
	if err != nil {
		return st, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return st, errors.Unwrap(err) // without the URL, which is said already
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&st); err != nil || st.Role == "" {
		return st, fmt.Errorf("http://%s/health is no agent's: %s", at, resp.Status)
	}
	return st, nil
}
