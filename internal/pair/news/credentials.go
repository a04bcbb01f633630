package news

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"twok/internal/certfile"
)

// Notice is what was reported of a credential. A renewal changes End, and so starts the count anew.
type Notice struct {
	End   int64 `json:"end"` // in Unix seconds
	Count int   `json:"count"`
}

// noticeOf counts the reminders that are due: two weeks before the end, as the alert
// TwokCertificateEnds, a day before it, and at the end. None comes before the last sixth of the
// lifetime, because cert-manager and the kubelet renew a short-lived credential before that.
func noticeOf(c certfile.Lifetime, now time.Time) Notice {
	n := Notice{End: c.End.Unix()}
	for _, before := range []time.Duration{14 * 24 * time.Hour, 24 * time.Hour, 0} {
		if c.End.Sub(now) <= min(before, max(0, c.End.Sub(c.Start)/6)) {
			n.Count++
		}
	}
	return n
}

// Renewal stands in for the start of a credential that names none. Both are in Unix seconds.
type Renewal struct {
	End int64 `json:"end"`
	// At is when it replaced one that ended earlier. It is zero for any other, which may be old.
	At int64 `json:"at,omitempty"`
}

// withStarts returns the view's credentials by their end, with the starts that were observed.
func withStarts(known map[string]Renewal,
	v View) (next map[string]Renewal, all []certfile.Lifetime) {
	next = map[string]Renewal{}
	maps.Copy(next, known)
	byEnd := func(a, b certfile.Lifetime) int { return a.End.Compare(b.End) }
	for _, c := range slices.SortedStableFunc(slices.Values(v.Credentials), byEnd) {
		// Two CAs of a chain can have one name. They would replace each other's notice at each step.
		if slices.ContainsFunc(all, func(first certfile.Lifetime) bool { return first.Name == c.Name }) {
			continue
		}
		if c.Start.IsZero() {
			r := known[c.Name].seeing(c.End.Unix(), v.Now)
			next[c.Name] = r
			if r.At != 0 {
				c.Start = time.Unix(r.At, 0)
			}
		}
		all = append(all, c)
	}
	return next, all
}

func (r Renewal) seeing(end int64, now time.Time) Renewal {
	switch {
	case end == r.End:
		return r
	case r.End != 0 && end > r.End:
		return Renewal{End: end, At: now.Unix()}
	}
	return Renewal{End: end}
}

func dueCredentials(told map[string]Notice, v View) (due []certfile.Lifetime) {
	for _, c := range v.Credentials {
		if n := noticeOf(c, v.Now); n.Count > 0 && n != told[c.Name] {
			due = append(due, c)
		}
	}
	return due
}

func withNotices(told map[string]Notice, due []certfile.Lifetime, now time.Time) map[string]Notice {
	next := map[string]Notice{}
	maps.Copy(next, told)
	for _, c := range due {
		next[c.Name] = noticeOf(c, now)
	}
	return next
}

// expirySentence is one for all, because a member's certificates are usually issued together.
// The first of them ends first.
func expirySentence(due []certfile.Lifetime, v View) string {
	var names []string
	for _, c := range due {
		names = append(names, c.Name)
	}
	verb := "expires"
	if !due[0].End.After(v.Now) {
		verb = "expired"
	}
	return fmt.Sprintf("A credential that the etcd member %s needs %s on %s; renew %s.", v.name(),
		verb, due[0].End.UTC().Format("2006-01-02 at 15:04 UTC"), strings.Join(names, ", "))
}
