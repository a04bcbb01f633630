package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// get asks the agent of a site as a kubelet would.
func (p *pair) get(site, path string) int {
	p.Helper()
	var code int
	lab.Eventually(p, path+" of "+site, func(ctx context.Context) error {
		url := strings.TrimSuffix(p.Site(site).HealthURL, "/health") + path
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		code = resp.StatusCode
		return resp.Body.Close()
	})
	return code
}

// ready waits until /readyz says whether the member serves clients.
func (p *pair) ready(site string, want bool) {
	p.Helper()
	lab.Until(p, fmt.Sprintf("%s is ready: %t", site, want), func() bool {
		return (p.get(site, "/readyz") == http.StatusOK) == want
	})
}

// set writes a setting of a site.
func (p *pair) set(dir, name, value string) {
	p.Helper()
	tmp := filepath.Join(dir, "."+name)
	p.Must(os.WriteFile(tmp, []byte(value+"\n"), 0o600))
	p.Must(os.Rename(tmp, filepath.Join(dir, name)))
}

// TestObserveBesideEnforce: an agent that observes changes nothing, so the pair behaves as if no
// agent ran at that site: the other one continues alone, also without its leader, and nothing is
// lost. Settings change while the agents run, and no etcd is restarted for it. /readyz says which
// member serves clients.
func TestObserveBesideEnforce(t *testing.T) {
	on(t, "3.7", func(t *testing.T, minor string) {
		p := prepare(t, minor)
		dir := t.TempDir()
		p.set(dir, "mode", "enforce")
		p.Site("a").AgentFlags("--config-dir", dir)
		// Once b has claimed, a has nothing that it would do, and on a busy machine b can be first.
		gate := filepath.Join(p.Config.Dir, "gate")
		p.failpoints("b", "agent/stop/before=pause:"+gate)
		p.Must(p.Start(p.WaitContext()))
		p.WaitForWhole()
		p.MoveLeader("a") // first, because etcd drops writes while the leader changes
		p.load()
		p.ready("a", true)
		p.ready("b", true)
		before := p.etcdStates()

		p.set(dir, "mode", "observe")
		p.reason("a", "mode-observe")
		p.undisturbed("from enforce to observe", before)
		p.Write()
		record := p.record()

		p.CutLink()
		lab.Until(p, "a says what it would do", func() bool { return p.logContains("a", "to take over") })
		p.Must(os.WriteFile(gate, nil, 0o600))
		p.WaitForWrite("by the site that enforces, without its leader")
		p.ready("a", false)
		p.ready("b", true)
		if code := p.get("a", "/livez"); code != http.StatusOK {
			t.Errorf("/livez of the member that lost: %d", code)
		}
		if pid := p.etcdPID("a"); pid != before[0].pid {
			t.Errorf("the etcd of a was process %d, is %d", before[0].pid, pid)
		}
		now := p.record()
		if now.Survivor.ID != before[1].id || now.Generation != record.Generation+1 {
			t.Errorf("the record names %x in generation %d", now.Survivor.ID, now.Generation)
		}

		p.HealLink()
		p.staysAlone("b")
		p.set(dir, "mode", "enforced")
		lab.Eventually(p, "the wrong setting is named", func(ctx context.Context) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.Site("a").HealthURL, nil)
			if err != nil {
				return err
			}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			var st agent.Status
			if err := json.NewDecoder(resp.Body).Decode(&st); err != nil {
				return err
			}
			if st.Mode != "observe" || !strings.Contains(st.Settings, `mode is "enforced": expected off, observe or enforce`) {
				return errors.New("mode " + st.Mode + ", settings " + st.Settings)
			}
			return nil
		})
		p.set(dir, "mode", "enforce")
		p.wholeAndAudited()
		p.ready("a", true)
	})
}
