package check

import (
	"strings"

	"twok/testing/chaos/history"
)

// replaced checks that what each site's last rejoin has replaced is still beside its replacement,
// with its log, and has not been modified since.
func replaced(r *Result, h history.History, _ Options) {
	if h.Final == nil {
		r.notChecked("the data directories were not inspected")
		return
	}
	last := map[string]history.Rejoin{}
	for _, x := range h.Final.Rejoins {
		last[x.Site] = x
	}
	for _, m := range h.Final.Members {
		r.Checked++
		if m.Replaced == nil {
			r.notChecked("what %s has replaced was not listed", m.Site)
			continue
		}
		for _, what := range m.Touched {
			r.violation("at %s somebody writes what was set aside: %s", m.Site, what)
		}
		x, rejoined := last[m.Site]
		if !rejoined {
			continue
		}
		prefix := "member.set-aside-"
		if x.Kept {
			prefix = "wal.before-"
		}
		found := false
		for name, segments := range m.Replaced {
			found = found || strings.HasPrefix(name, prefix) && (segments > 0 || x.Blank)
		}
		if !found {
			r.violation("%s rejoined as member %x, and no %s… beside its data holds the log that it had: %v", m.Site, x.ID, prefix, m.Replaced)
		}
	}
}
