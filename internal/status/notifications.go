package status

import (
	"fmt"
	"slices"

	"twok/internal/daemon/check"
	"twok/internal/notify"
	"twok/internal/pair/agentreport"
)

func (m Member) notifications() *agentreport.Notifications {
	if report := m.agentReport(); report != nil {
		return report.Notifications
	}
	return nil
}

// warnOfSilence finds the members of which nobody would hear. It takes both agents to see that one
// lacks a URL that the pair has.
func (p *Pair) warnOfSilence() {
	some := func(has func(agentreport.Notifications) bool) bool {
		return slices.ContainsFunc(p.Members,
			func(m Member) bool { return m.notifications() != nil && has(*m.notifications()) })
	}
	hasWebhook := some(func(n agentreport.Notifications) bool { return n.Webhook })
	hasHeartbeat := some(func(n agentreport.Notifications) bool { return n.Heartbeat })
	for i, m := range p.Members {
		c := agentreport.Check{Name: "notifications", State: check.Warning.String()}
		lacks := func(what, flag string) {
			c.Detail = "the other member has " + what + ", and this one does not"
			c.Remedy = "run twok service install agent --" + flag + " FILE there: " + notify.Page
		}
		switch n := m.notifications(); {
		case n == nil:
			continue
		case n.Undelivered > 0:
			c.Detail = fmt.Sprintf("messages that were not delivered: %d; %s", n.Undelivered, n.Error)
			c.Remedy = "find the cause with twok notify test there; the warning ends when the agent " +
				"delivers its next message, or is restarted"
		case hasWebhook && !n.Webhook:
			lacks("a notification URL", notify.URLFlag)
		case hasHeartbeat && !n.Heartbeat:
			lacks("a heartbeat URL", notify.HeartbeatFlag)
		default:
			continue
		}
		if !slices.Contains(m.Checks, c) {
			p.Members[i].Checks = append(m.Checks, c)
		}
	}
}
