package discover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/etcdapi"
)

// Answer is what one client URL said.
type Answer struct {
	URL     string
	Member  uint64 // its member ID; zero if it did not answer
	Cluster uint64
	Name    string // by its own list
	Leader  uint64
	Learner bool
	Term    uint64
	Commit  uint64           // the commit index as it knows it
	Applied uint64           // how much of that it has applied
	Version string           // of its etcd
	Members []etcdapi.Member // its own list; a learner shows none
	Errors  []string         // the alarms and errors that it reports, but for a missing leader
	Err     error            // it did not answer
}

// Survey asks each URL, all at the same time.
func Survey(ctx context.Context, d *etcdapi.Dialer, urls []string) []Answer {
	answers := make([]Answer, len(urls))
	var g sync.WaitGroup
	for i, url := range urls {
		g.Go(func() { answers[i] = ask(ctx, d, url) })
	}
	g.Wait()
	return answers
}

func ask(ctx context.Context, d *etcdapi.Dialer, url string) (s Answer) {
	s.URL = url
	c, err := d.Client(url)
	if err != nil {
		s.Err = err
		return s
	}
	defer func() { s.Err = errors.Join(s.Err, c.Close()) }()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cause := make(chan error, 1)
	slow := time.AfterFunc(200*time.Millisecond, func() { cause <- etcdapi.WrongScheme(ctx, url) })
	st, err := etcdapi.Status(ctx, c)
	if unasked := slow.Stop(); err != nil {
		if unasked {
			cause <- etcdapi.WrongScheme(ctx, url)
		}
		s.Err = cmp.Or(<-cause, err)
		return s
	}
	s.Member, s.Cluster = st.Header.MemberId, st.Header.ClusterId
	s.Leader, s.Learner = st.Leader, st.IsLearner
	s.Term, s.Commit, s.Applied, s.Version = st.RaftTerm, st.RaftIndex, st.RaftAppliedIndex, st.Version
	s.Errors = slices.DeleteFunc(st.Errors, func(e string) bool {
		return e == rpctypes.ErrNoLeader.Error()
	})
	list, err := c.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return s // a learner, or auth: what the status said is enough
	}
	s.Members = etcdapi.Listed(list.Members)
	for _, m := range s.Members {
		if m.ID == s.Member {
			s.Name = m.Name
		}
	}
	return s
}

// ClientURLs lists the client URLs of all members, from the first answer that has a member list.
func ClientURLs(answers []Answer) (urls []string) {
	for _, s := range answers {
		if len(s.Members) == 0 {
			continue
		}
		for _, m := range s.Members {
			urls = append(urls, m.ClientURLs...)
		}
		return urls
	}
	return nil
}

// Cluster asks the given URLs for the member list, and then asks every member of that list. If no
// URL shows a list, it returns the answers of the given URLs.
func Cluster(ctx context.Context, d *etcdapi.Dialer, urls []string) []Answer {
	answers := Survey(ctx, d, urls)
	if all := ClientURLs(answers); len(all) > 0 {
		return Survey(ctx, d, all)
	}
	return answers
}
