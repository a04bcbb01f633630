package e2e

import (
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/testing/lab"
)

// An agent of root learns etcd's version in the shipped unit's sandbox. If it may not change its
// user there, it does not run etcd's binary, and is armed all the same.
func TestRootAsksEtcdInTheSandbox(t *testing.T) {
	long(t)
	systemd := lab.StartSystemd(t)
	p := prepare(t, "3.7", external)
	p.Must(p.StartArbiter(p.WaitContext()))
	shipped, err := os.ReadFile("../../deploy/systemd/twok-agent.service")
	p.Must(err)
	// The other lines would hide the test's directories.
	sandbox := regexp.MustCompile(`(?m)^(NoNewPriv|Restrict|ProtectKernel|PrivateDev).*`).
		FindAllString(string(shipped), -1)
	sites := map[string]struct{ capabilities, says string }{
		"a": {"~CAP_SYS_BOOT", "accepts its flags"},
		"b": {"~CAP_SETUID", "flags are not tested"},
	}
	for name, c := range sites {
		s := p.Site(name)
		systemd.Service("etcd-"+name, s.EtcdLog, s.EtcdArgs(), "Restart=always")
		systemd.Service("agent-"+name, s.AgentLog, s.AgentArgs(),
			slices.Concat(sandbox, []string{"CapabilityBoundingSet=" + c.capabilities})...)
	}
	for name, c := range sites {
		p.shows(name, http.StatusOK, func(st checkStatus) bool {
			return st.Armed && slices.ContainsFunc(st.Checks, func(r check.Result) bool {
				return r.Name == "next-start" && strings.HasPrefix(r.Detail, "etcd 3.7.") &&
					strings.Contains(r.Detail, c.says)
			})
		})
	}
}
