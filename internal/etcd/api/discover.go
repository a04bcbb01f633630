package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Answer is what one client URL said.
type Answer struct {
	URL      string
	Member   uint64 // its member ID; zero if it did not answer
	Cluster  uint64
	Name     string // by its own list
	Leader   uint64
	Learner  bool
	Term     uint64
	Commit   uint64 // the commit index as it knows it
	Applied  uint64 // how much of that it has applied
	Revision int64
	Version  string   // of its etcd
	Members  []Member // its own list; a learner shows none
	Errors   []string // the alarms and errors that it reports, but for a missing leader
	Err      error    // it did not answer

	RoundTrip time.Duration // of the question for its list; zero: it showed none
}

// Survey asks each URL, all at the same time.
func Survey(ctx context.Context, d *Dialer, urls []string) []Answer {
	return SurveyWithTimeout(ctx, d, urls, 5*time.Second)
}

// SurveyWithTimeout is Survey with a timeout for each answer. A member gives two, and the first
// includes the connection.
func SurveyWithTimeout(ctx context.Context, d *Dialer, urls []string, timeout time.Duration,
) []Answer {
	answers := make([]Answer, len(urls))
	var g sync.WaitGroup
	for i, url := range urls {
		g.Go(func() { answers[i] = queryMember(ctx, d, url, timeout) })
	}
	g.Wait()
	return answers
}

func queryMember(ctx context.Context, d *Dialer, url string, timeout time.Duration) (s Answer) {
	s.URL = url
	c, err := d.Client(url)
	if err != nil {
		s.Err = err
		return s
	}
	defer func() { s.Err = errors.Join(s.Err, c.Close()) }()
	st, err := status(ctx, c, url, timeout)
	if err != nil {
		s.Err = err
		return s
	}
	s.Member = st.Header.MemberId
	s.Cluster = st.Header.ClusterId
	s.Leader = st.Leader
	s.Learner = st.IsLearner
	s.Term = st.RaftTerm
	s.Commit = st.RaftIndex
	s.Applied = st.RaftAppliedIndex
	s.Revision = st.Header.Revision
	s.Version = st.Version
	s.Errors = slices.DeleteFunc(st.Errors, func(e string) bool {
		return e == rpctypes.ErrNoLeader.Error()
	})
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	list, err := c.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return s // a learner, or auth: what the status said is enough
	}
	s.RoundTrip = time.Since(began)
	s.Members = Listed(list.Members)
	for _, m := range s.Members {
		if m.ID == s.Member {
			s.Name = m.Name
		}
	}
	return s
}

// status names a wrong scheme as the cause of a failure. It looks for one only after half of the
// time, because etcd logs that connection as rejected, and a distant member is always a bit late.
func status(ctx context.Context, c *clientv3.Client, url string, timeout time.Duration,
) (*pb.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	end, _ := ctx.Deadline()
	cause := make(chan error, 1)
	checkScheme := func() { cause <- WrongScheme(ctx, url) }
	slow := time.AfterFunc(time.Until(end)/2, checkScheme)
	st, err := Status(ctx, c)
	notStarted := slow.Stop()
	if err == nil {
		return st, nil
	}
	if notStarted {
		checkScheme()
	}
	return nil, cmp.Or(<-cause, err)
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
func Cluster(ctx context.Context, d *Dialer, urls []string) []Answer {
	answers := Survey(ctx, d, urls)
	if all := ClientURLs(answers); len(all) > 0 {
		return Survey(ctx, d, all)
	}
	return answers
}
