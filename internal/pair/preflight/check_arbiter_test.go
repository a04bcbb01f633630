package preflight

import (
	"testing"

	"twok/arbiter"
	"twok/internal/daemon/check"
)

func TestAdviceOfTheProbe(t *testing.T) {
	for _, c := range []struct {
		running, warns bool
		days           int // until the credentials expire
	}{{false, true, 31}, {true, false, 31}, {true, true, 29}} {
		f := fit()
		f.Running = c.running
		f.Arbiter.Report.Advice = []arbiter.Advice{{What: "old versions"}}
		f.Arbiter.Report.CredentialsExpiry = f.Now.AddDate(0, 0, c.days)
		if r := checkArbiterProbe(f); r.State == check.Refused || (r.State != check.OK) != c.warns {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}
