package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agent"
	"twok/internal/pair/agentreport"
)

// Config says what to poll. An empty field is found from the answers, or that part is not asked.
type Config struct {
	Endpoints  []string // client URLs of one member or of both
	Agents     []string // HOST:PORT of the agents' health endpoints
	HealthHost string   // without Agents: asked beside each member's host
	HealthPort string   // without Agents: asked at each of these hosts
	Dialer     *etcdapi.Dialer
	Arbiter    arbiter.Register // nil: not asked
	Timeout    time.Duration    // of each question
}

// Pair is what was seen.
type Pair struct {
	State      State      `json:"state"`
	Now        string     `json:"now"` // who takes writes now, in one sentence
	Protected  bool       `json:"protected"`
	Protection Protection `json:"protection"`
	Outlook    string     `json:"outlook"` // what happens next, or if the network partitions now
	Members    []Member   `json:"members"`
	Arbiter    Arbiter    `json:"arbiter"`
	// The JSON names of these two are released, and so differ from the Go names.
	Unanswered []string `json:"unseen"` // endpoints that did not answer, with the reason
	Remedies   []string `json:"cures"`  // how to see what matters and could not be seen

	Backups *Backups `json:"backups,omitempty"` // nil: no agent says that it makes any
	Cluster *Cluster `json:"cluster,omitempty"` // only of three or more voters

	// silentAgents are the entries of Unanswered that are about agents. Three or more voters are
	// not expected to have any agent, so these entries are dropped then.
	silentAgents []string
}

// Member is one site of the pair. Facts that nobody reported are null.
type Member struct {
	ID      string   `json:"id"`
	Name    string   `json:"name"`
	Role    string   `json:"role"` // as its agent says, else as its etcd does
	Version string   `json:"version"`
	Behind  *uint64  `json:"behind"` // entries that the leader has applied and this member has not
	Etcd    string   `json:"etcd"`   // "ok", or why it did not answer
	Agent   string   `json:"agent"`  // "ok", or why it did not answer
	Armed   *bool    `json:"armed"`
	Reason  string   `json:"reason"` // why not armed
	Remedy  string   `json:"remedy"`
	Errors  []string `json:"errors"` // the alarms and errors that its etcd reports

	Weight      int                 `json:"weight"`       // its agent's
	AgentSource string              `json:"agent_source"` // "health-port", "report", or empty
	Checks      []agentreport.Check `json:"checks"`       // those of its agent that warn or refuse
	// LastTakeover is how its agent last took over, if it has since its start.
	LastTakeover agentreport.Takeover   `json:"last_takeover,omitzero"`
	Stuck        agentreport.Stuck      `json:"stuck,omitzero"` // as its agent says
	LostWrites   agentreport.LostWrites `json:"lost_writes,omitzero"`

	AgentVersion   string `json:"agent_version,omitempty"`   // of twok, if its agent reports one
	BinaryReplaced bool   `json:"binary_replaced,omitempty"` // as its agent says

	etcd   *etcdapi.Answer     // nil: it did not answer
	agent  *agent.Status       // the same, of its health port
	report *agentreport.Report // nil: there is none, or the health port has answered
	urls   []string            // its client URLs

	keepsNoReport bool // the reports were read, and none is its agent's
}

// Arbiter is the record as it was read.
type Arbiter struct {
	URL     string        `json:"url"`
	State   string        `json:"state"` // "ok", "not asked", or why it was not read
	Latency time.Duration `json:"latency_ns"`
	// WriteError is why the store takes no write, if it says so itself.
	WriteError string          `json:"write_error,omitempty"`
	Meaning    []string        `json:"words"`  // what the record means
	Stored     json.RawMessage `json:"record"` // as it is stored; null if it was not read
	Record     *arbiter.Record `json:"-"`

	answered bool  // the store did, with a record or not
	class    error // of the read's error, as arbiter.Class gives it
}

// failed says whether the store was asked, and gave an error or no answer.
func (a Arbiter) failed() bool { return a.URL != "" && !a.answered }

// agentAnswer is the answer of one agent.
type agentAnswer struct {
	at    string
	named bool // in Config.Agents
	st    agent.Status
	err   error
}

// pollRounds is enough for an agent that names the other member, whose list names a third.
const pollRounds = 3

// Poll asks everything that it can find, in rounds: first what the configuration names, all at the
// same time, and then what the answers name.
func Poll(ctx context.Context, cfg Config) Pair {
	read := make(chan Arbiter, 1)
	go func() { read <- readRecord(ctx, cfg) }()
	var etcds []etcdapi.Answer
	var agents []agentAnswer
	asked := map[string]bool{}
	notYetAsked := func(all []string) (unasked []string) {
		for _, s := range all {
			if !asked[s] {
				asked[s] = true
				unasked = append(unasked, s)
			}
		}
		return unasked
	}
	urls := cfg.Endpoints
	silent := []string(nil)
	for range pollRounds {
		newURLs := notYetAsked(urls)
		newAgents := notYetAsked(agentsAt(cfg, slices.Concat(urls, silent)))
		ns, hs := pollRound(ctx, cfg, newURLs, newAgents)
		etcds = append(etcds, ns...)
		agents = append(agents, hs...)
		urls = nil
		silent = nil
		for _, m := range collect(etcds, agents) {
			if m.etcd == nil {
				urls = append(urls, m.urls...)
			} else if m.agent == nil {
				silent = append(silent, m.urls...)
			}
		}
	}
	r := collect(etcds, agents)
	err := r.addReports(ctx, cfg)
	p := Pair{Arbiter: <-read}
	var silentEtcds []string
	p.Members, silentEtcds, p.silentAgents = members(r, etcds, agents, p.Arbiter.Record)
	p.Unanswered = slices.Concat(silentEtcds, p.silentAgents)
	if err != nil {
		p.Unanswered = append(p.Unanswered, err.Error())
	}
	return p
}

// pollRound asks these members and agents, all at the same time.
func pollRound(ctx context.Context, cfg Config, urls, agents []string,
) ([]etcdapi.Answer, []agentAnswer) {
	hs := make([]agentAnswer, len(agents))
	var wg sync.WaitGroup
	for i, at := range agents {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
			defer cancel()
			st, err := agent.FetchStatus(ctx, at)
			hs[i] = agentAnswer{at, len(cfg.Agents) > 0, st, err}
		})
	}
	etcds := etcdapi.SurveyWithTimeout(ctx, cfg.Dialer, urls, cfg.Timeout)
	wg.Wait()
	return etcds, hs
}

func readRecord(ctx context.Context, cfg Config) Arbiter {
	if cfg.Arbiter == nil {
		return Arbiter{State: "not asked"}
	}
	a := Arbiter{URL: fmt.Sprint(cfg.Arbiter), State: "ok"}
	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	var asking sync.WaitGroup
	if store, ok := cfg.Arbiter.(interface{ WriteError(context.Context) error }); ok {
		asking.Go(func() {
			if err := store.WriteError(ctx); err != nil {
				a.WriteError = err.Error()
			}
		})
	}
	began := time.Now()
	data, v, err := cfg.Arbiter.Read(ctx)
	a.Latency = time.Since(began)
	asking.Wait()
	a.answered = err == nil
	a.class = arbiter.Class(err)
	if err == nil && !v.Exists() {
		err = errors.New("the key holds no record")
	}
	if err == nil {
		var rec arbiter.Record
		rec, err = arbiter.Decode(data)
		if err == nil {
			a.Record = &rec
			a.Stored = data
		}
	}
	if err != nil {
		a.State = err.Error()
	}
	return a
}

// agentsAt are the health endpoints to ask beside the members with these client URLs.
func agentsAt(cfg Config, urls []string) (at []string) {
	if len(cfg.Agents) > 0 {
		return cfg.Agents
	}
	hosts := []string{cfg.HealthHost}
	for _, u := range urls {
		hosts = append(hosts, hostOf(u))
	}
	for _, host := range hosts {
		if host != "" && !net.ParseIP(host).IsUnspecified() {
			at = append(at, net.JoinHostPort(host, cfg.HealthPort))
		}
	}
	return at
}

func hostOf(rawURL string) string {
	u, err := url.Parse(rawURL)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
