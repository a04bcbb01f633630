package preflight

import (
	"fmt"
	"strings"
	"time"

	"twok/internal/daemon/check"
)

const (
	// startPerKey is what a key adds to etcd's start, as measured in docs/testing.md.
	startPerKey = 12 * time.Microsecond
	// slowStart is the start from which a live takeover is recommended.
	slowStart = time.Second
)

// checkTakeover says whether the live takeover would work, and recommends it where a restart is
// slow. It bars nothing, because a restart follows where the live way fails.
func checkTakeover(f *Facts) check.Result {
	if f.Etcd.Err != nil || f.Etcd.Version == "" {
		return unchecked("start etcd", "not tried: etcd does not respond")
	}
	obstacle := whyNotLive(f)
	slow := strings.Join(whyRestartIsSlow(f), "; ")
	switch {
	case f.Settings.Live && obstacle != "":
		return warn("", "a takeover would restart etcd: %s", obstacle)
	case f.Settings.Live:
		return ok("live: etcd %s accepts the agent's messages, and keeps running", f.Etcd.Version)
	case obstacle != "":
		return ok("restart; --takeover live would not work: %s", obstacle)
	case slow == "":
		return ok("restart, which is quick here; --takeover live would work too")
	case f.Running: // the default is no fault, so a running agent does not warn of it for ever
		return ok("restart; --takeover live would work, and is faster here: %s", slow)
	}
	return warn("set --takeover live, which works here; "+
		"docs/tasks/claim-after.md#the-live-takeover explains what "+
		"it depends on", "a takeover restarts etcd, which is slow here: %s", slow)
}

// whyNotLive returns what would make a live takeover fall back to a restart, or "".
func whyNotLive(f *Facts) string {
	switch {
	case !LiveTested(f.Etcd.Version):
		return "the live takeover is not tested on etcd " + f.Etcd.Version
	case f.Etcd.Messages != nil:
		return fmt.Sprintf("etcd's peer port does not accept Raft messages from the agent: %v",
			f.Etcd.Messages)
	}
	return ""
}

func whyRestartIsSlow(f *Facts) (causes []string) {
	if start := time.Duration(f.Keys) * startPerKey; start >= slowStart {
		causes = append(causes, fmt.Sprintf("etcd needs about %v to start with its %d keys",
			start.Round(time.Second), f.Keys))
	}
	r := f.Process.Restarter
	if r.Pod {
		causes = append(causes, "a kubelet backs off longer before each restart")
	}
	if units := r.Service.Dependents; len(units) > 0 {
		causes = append(causes, "systemd first stops "+strings.Join(units, ", "))
	}
	return causes
}
