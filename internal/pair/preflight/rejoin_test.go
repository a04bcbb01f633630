package preflight

import (
	"strings"
	"testing"

	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/walsurgery"
)

func installs(version string) func(*Facts) {
	return func(f *Facts) {
		f.Process.Next = etcdprocess.Next{Version: version, Changed: []string{"/usr/bin/etcd"}}
	}
}

// Whatever would keep the next etcd from rejoining is an obstacle, and nothing else is.
func TestRejoinObstacle(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*Facts)
		want  string
	}{
		"a known etcd":     {installs("3.7.3"), ""},
		"a later etcd":     {installs("3.8.0"), "upgrade twok"},
		"an older line":    {installs("3.4.30"), "3.5, 3.6 or 3.7"},
		"an older patch":   {installs("3.5.19"), "3.5.20"},
		"rejected flags":   {func(f *Facts) { f.Process.Next.Err = errBoom }, "next-start: boom"},
		"an unsafe flag":   {func(f *Facts) { f.Process.Next.Unsafe = true }, "etcd-flags"},
		"a full disk":      {func(f *Facts) { f.Space.Err = walsurgery.ErrNoSpace }, "free-space"},
		"an untested etcd": {func(f *Facts) { f.Process.Next.Err = etcdprocess.ErrUntried }, ""},
		"a former absence": {func(f *Facts) { f.Etcd = Etcd{Err: errBoom} }, ""},
		"entries of 3.5": {func(f *Facts) {
			installs("3.7.3")(f)
			f.OldEntries.Last = 7
		}, "etcd-upgrade"},
	} {
		f := fit()
		c.spoil(f)
		err := RejoinObstacle(Run(f))
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// Each result that a later etcd causes says to upgrade twok.
func TestLaterEtcdNeedsALaterTwok(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*Facts)
		bars  bool
	}{
		"installed":           {installs("3.8.0"), true},
		"running":             {func(f *Facts) { f.Process.Version = "3.8.0" }, true},
		"at the other member": {func(f *Facts) { f.Other[0].Version = "3.8.0" }, false},
	} {
		f := fit()
		c.spoil(f)
		rs := Run(f)
		if bars := len(Barring(rs, nil, false)) > 0; bars != c.bars {
			t.Errorf("%s: bars is %t", name, bars)
		}
		for _, r := range rs {
			if r.State != check.OK && !strings.Contains(r.Remedy, "upgrade twok") {
				t.Errorf("%s: %+v", name, r)
			}
		}
	}
	stopped := fit()
	noEtcdYet(stopped)
	stopped.Process.LastLine = etcdapi.Minor("3.8")
	barring := Barring(Run(stopped), nil, true)
	if len(barring) != 1 || !strings.Contains(barring[0].Remedy, "upgrade twok") {
		t.Errorf("stopped: %+v", barring)
	}
}
