package overview

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"twok/arbiter"
	"twok/internal/failover"
	"twok/internal/force"
)

// members puts together what etcd and the agents say of each site.
func members(nodes []force.Answer, agents []health) (ms []Member, unseen []string) {
	at := func(id string) *Member {
		i := slices.IndexFunc(ms, func(m Member) bool { return m.ID == id })
		if i < 0 {
			i = len(ms)
			ms = append(ms, Member{ID: id, Etcd: "not found", Agent: "not found"})
		}
		return &ms[i]
	}
	hosts := map[string]string{} // of each member's client URLs
	var ahead uint64
	for _, n := range nodes {
		for _, l := range n.Members {
			m := at(arbiter.FormatID(l.ID))
			m.Name = cmp.Or(m.Name, l.Name)
			for _, raw := range l.ClientURLs {
				if u, err := url.Parse(raw); err == nil {
					hosts[u.Hostname()] = m.ID
				}
			}
		}
	}
	for _, n := range nodes {
		switch {
		case n.Err == nil:
			m := at(arbiter.FormatID(n.Member))
			m.Etcd, m.Version, m.applied, m.leads = "ok", n.Version, n.Applied, n.Leader == n.Member
			ahead = max(ahead, n.Applied)
			m.Role = "no leader"
			switch {
			case n.Learner:
				m.Role = "learner"
			case m.leads:
				m.Role = "leader"
			case n.Leader != 0:
				m.Role = "follower"
			}
		default:
			unseen = append(unseen, fmt.Sprintf("etcd at %s: %v", n.URL, n.Err))
			if u, err := url.Parse(n.URL); err == nil && hosts[u.Hostname()] != "" {
				if m := at(hosts[u.Hostname()]); m.Etcd != "ok" {
					m.Etcd = n.Err.Error()
				}
			}
		}
	}
	for _, h := range agents {
		if h.err != nil {
			unseen = append(unseen, fmt.Sprintf("agent at %s: %v", h.at, h.err))
			host, _, _ := net.SplitHostPort(h.at)
			if id := hosts[host]; id != "" && at(id).Agent != "ok" {
				at(id).Agent = h.err.Error()
			}
			continue
		}
		m := at(h.st.MemberID)
		armed := h.st.Armed
		m.Agent, m.Armed, m.Role = "ok", &armed, h.st.Role
		m.Name = cmp.Or(m.Name, h.st.Name)
		m.Version = cmp.Or(m.Version, h.st.Etcd.Version)
		if !armed {
			m.Reason, m.Remedy = h.st.Reason, h.st.Remedy
			if m.Reason == failover.None.String() { // nothing is wrong; it may be joining, for example
				m.Reason = m.Role
			}
		}
	}
	for i := range ms {
		if m := &ms[i]; m.Etcd == "ok" {
			behind := ahead - m.applied
			if m.leads { // a leader only seems behind, because it was asked a moment earlier
				behind = 0
			}
			m.Behind = &behind
		}
	}
	slices.SortFunc(ms, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return ms, unseen
}

// Reached says whether anything of the pair answered.
func (p Pair) Reached() bool {
	answers := func(m Member) bool { return m.Etcd == "ok" || m.Agent == "ok" }
	return p.Arbiter.Record != nil || slices.ContainsFunc(p.Members, answers)
}

// Judge says what happens if the link is cut now, and whether the pair is protected. It believes
// the agents. If no agent answers, it repeats what the record means (Arbiter.Words).
func (p *Pair) Judge() {
	var armed, not, blind []Member
	for _, m := range p.Members {
		switch {
		case m.Armed == nil:
			blind = append(blind, m)
		case *m.Armed:
			armed = append(armed, m)
		default:
			not = append(not, m)
		}
	}
	alone := slices.IndexFunc(not, func(m Member) bool { return m.Role == failover.Alone.String() })
	rec := cmp.Or(p.Arbiter.Record, &arbiter.Record{})
	suspended := failover.Suspended(*rec)
	// The leader survives a cut, because its agent claims first.
	slices.SortStableFunc(armed, func(a, b Member) int { return cmp.Compare(b.lead(), a.lead()) })
	say := func(format string, args ...any) { p.Outlook = fmt.Sprintf(format, args...) }
	why := strings.Join(append(reasons(not), unknown(blind)...), "; ")
	switch {
	case !p.Reached():
		say("Nothing of the pair was reached.")
	case alone >= 0 && rec.Drain:
		p.Protected = true
		say("%s leads alone, because the other member is drained. If it is lost, nothing can write.",
			not[alone])
	case alone >= 0:
		say("%s leads alone. If it is lost, nothing can write until it is back."+
			" The other member returns when the two reach each other.", not[alone])
	case suspended != failover.None: // the agents may not know it yet
		say("The pair is %s. Until that ends, nothing can write if the link or a site is lost.",
			suspended)
	case len(armed) == 2:
		p.Protected = true
		say("If the link is cut now, %s goes on alone. If its site is lost, %s does.", armed[0], armed[1])
	case len(armed) == 1:
		say("If the link is cut now, %s goes on alone. If its site is lost, nothing can write,"+
			" as far as can be seen: %s.", armed[0], why)
	case len(not) > 0:
		say("If the link is cut now, nothing can write, as far as can be seen: %s.", why)
	case len(p.Arbiter.Words) > 0:
		say("No agent answers. The record says: %s", strings.Join(p.Arbiter.Words, " "))
	default:
		say("No agent answers, and no record was read: " +
			"nobody can say what happens if the link is cut now.")
	}
}

func (m Member) lead() int {
	if m.leads || m.Role == failover.Leading.String() {
		return 1
	}
	return 0
}

// String is how a sentence names a member.
func (m Member) String() string { return cmp.Or(m.Name, m.ID) }

func reasons(ms []Member) (ws []string) {
	for _, m := range ms {
		ws = append(ws, fmt.Sprintf("%s is not armed (%s)", m, m.Reason))
	}
	return ws
}

func unknown(ms []Member) (ws []string) {
	for _, m := range ms {
		ws = append(ws, fmt.Sprintf("the agent of %s does not answer", m))
	}
	return ws
}
