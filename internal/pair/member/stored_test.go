package member

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"twok/testing/lab"
)

// The member list is read beside an etcd that writes: it is never half of one, and it soon is what
// etcd shows, through the addition of a learner and its removal.
func TestStoredMembers(t *testing.T) {
	eachPair(t, func(t *testing.T, p *pair) {
		site := p.Site(p.leader)
		ctx, stop := context.WithCancel(t.Context())
		var puts atomic.Int64
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for ctx.Err() == nil {
				if _, err := p.Client(p.leader).Put(ctx, fmt.Sprint(puts.Load()%1000), "some value"); err == nil {
					puts.Add(1)
				}
			}
		}()
		defer func() { stop(); <-ended }()
		text := func(ids []string) string { slices.Sort(ids); return fmt.Sprint(ids) }
		stored := func() string {
			ms, err := StoredMembers(site.DataDir)
			if err != nil {
				t.Fatal(err)
			}
			var ids []string
			for _, m := range ms {
				ids = append(ids, fmt.Sprintf("%x %t", m.ID, m.Learner))
			}
			return text(ids)
		}
		shown := func() string {
			list, err := p.Client(p.leader).MemberList(p.WaitContext())
			p.Must(err)
			var ids []string
			for _, m := range list.Members {
				ids = append(ids, fmt.Sprintf("%x %t", m.ID, m.IsLearner))
			}
			return text(ids)
		}
		soon := func(what string, members int) string {
			want := shown()
			lab.Until(t, what, func() bool { return stored() == want })
			if ms, err := StoredMembers(site.DataDir); err != nil || len(ms) != members {
				t.Fatalf("%s: %d members (%v)", what, len(ms), err)
			}
			return want
		}
		two := soon("two members", 2)
		id := lab.AddMember(t, p.Client(p.leader), "http://127.0.0.1:1", true)
		three := soon("a learner", 3)
		lab.RemoveMember(t, p.Client(p.leader), id)
		for puts.Store(0); puts.Load() < 200; {
			if s := stored(); s != two && s != three {
				t.Fatalf("%s is neither %s nor %s", s, two, three)
			}
		}
		soon("two members again", 2)
	})
}
