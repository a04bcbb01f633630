package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// ErrAnotherMember says that a URL leads to a member that was not asked for.
var ErrAnotherMember = errors.New("another member responds at that URL")

// First asks all URLs of one member at the same time, because a URL that does not answer uses up
// the deadline. It returns the first answer without an error, and its URL, or else all errors.
func First[T any](ctx context.Context, urls []string,
	ask func(ctx context.Context, url string) (T, error)) (first T, at string, err error) {
	if len(urls) == 0 {
		return first, "", errors.New("no URL is known")
	}
	type answer struct {
		value T
		url   string
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer, len(urls))
	for _, u := range urls {
		go func() {
			value, err := ask(ctx, u)
			answers <- answer{value, u, err}
		}()
	}
	var errs []error
	for range urls { // all of them, so that no question outlives the call
		if a := <-answers; a.err != nil {
			errs = append(errs, a.err)
		} else if at == "" {
			first = a.value
			at = a.url
			cancel()
		}
	}
	if at == "" {
		return first, "", errors.Join(errs...)
	}
	return first, at, nil
}

// Pick returns the one of a member's client URLs that leads to it. The others may be dead, or lead
// to another member, as localhost and the address of a Service do. A single URL is returned without
// a question, so the caller still has to check who answers.
func (d *Dialer) Pick(ctx context.Context, urls []string,
	wanted func(*pb.StatusResponse) bool) (string, error) {
	if len(urls) == 1 {
		return urls[0], nil
	}
	_, at, err := First(ctx, urls, func(ctx context.Context, url string) (struct{}, error) {
		c, err := d.Client(url)
		if err != nil {
			return struct{}{}, err
		}
		defer c.Close()
		st, err := Status(ctx, c)
		if err == nil && !wanted(st) {
			err = ErrAnotherMember
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", url, err)
		}
		return struct{}{}, err
	})
	return at, err
}

// Reach is a client of the URL that Pick returns. The caller closes it.
func (d *Dialer) Reach(ctx context.Context, urls []string,
	wanted func(*pb.StatusResponse) bool) (*clientv3.Client, error) {
	url, err := d.Pick(ctx, urls, wanted)
	if err != nil {
		return nil, err
	}
	return d.Client(url)
}

// Is wants the member with this ID.
func Is(id uint64) func(*pb.StatusResponse) bool {
	return func(st *pb.StatusResponse) bool { return st.Header.MemberId == id }
}

// Dialable returns a member's client URLs as another machine can use them. A member that advertises
// 0.0.0.0 listens on all of its addresses, so the hosts of its peer URLs take that place. A user
// and password are left out, because etcd's client ignores them.
func Dialable(clientURLs, peerURLs []string) (urls []string) {
	for _, text := range clientURLs {
		u, err := url.Parse(text)
		if err != nil || !strings.HasPrefix(u.Scheme, "http") {
			urls = append(urls, text)
			continue
		}
		u.User = nil
		hosts := []string{u.Host}
		if (u.Hostname() == "" || net.ParseIP(u.Hostname()).IsUnspecified()) && len(peerURLs) > 0 {
			hosts = nil
			for _, peer := range peerURLs {
				if p, err := url.Parse(peer); err == nil {
					hosts = append(hosts, net.JoinHostPort(p.Hostname(), u.Port()))
				}
			}
		}
		for _, u.Host = range hosts {
			if !slices.Contains(urls, u.String()) {
				urls = append(urls, u.String())
			}
		}
	}
	return urls
}

// Remote leaves out the URLs on loopback, unless a member has no others.
func Remote(urls []string) []string {
	remote := slices.DeleteFunc(slices.Clone(urls), func(text string) bool {
		u, err := url.Parse(text)
		return err == nil && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback())
	})
	if len(remote) == 0 {
		return urls
	}
	return remote
}

// FoundAt returns the member with the one peer URL at which it has answered. If its list does not
// have that host yet, a client URL with a listed peer host gets a copy with the new one.
func (m Member) FoundAt(peerURL string) Member {
	host := func(text string) string {
		if u, err := url.Parse(text); err == nil {
			return u.Hostname()
		}
		return ""
	}
	urls := slices.Clone(m.ClientURLs)
	for _, text := range m.ClientURLs {
		u, err := url.Parse(text)
		sameHost := func(peer string) bool { return host(peer) == host(text) }
		if err != nil || !slices.ContainsFunc(m.PeerURLs, sameHost) {
			continue
		}
		u.Host = net.JoinHostPort(host(peerURL), u.Port())
		if !slices.Contains(urls, u.String()) {
			urls = append(urls, u.String())
		}
	}
	m.ClientURLs = urls
	m.PeerURLs = []string{peerURL}
	return m
}

// WrongScheme returns an error if a port speaks TLS and its URL says http, or the reverse. It is
// for a port that has not answered, where gRPC says only "deadline exceeded".
func WrongScheme(ctx context.Context, rawURL string) error {
	u, err := url.Parse(rawURL)
	if err != nil {
		return nil
	}
	speaksTLS := false
	cfg := &tls.Config{InsecureSkipVerify: true, // nothing is sent after the handshake
		VerifyConnection: func(tls.ConnectionState) error { speaksTLS = true; return nil }}
	conn, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", u.Host)
	if err == nil {
		conn.Close()
	}
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case speaksTLS && u.Scheme == "http" && !speaksPlain(ctx, u.Host):
		return fmt.Errorf("%s speaks TLS: write https://%[1]s", u.Host)
	case (plain || errors.Is(err, io.EOF)) && u.Scheme == "https": // etcd closes the connection
		return fmt.Errorf("%s does not respond over TLS: if it does not use TLS, use http://%[1]s",
			u.Host)
	}
	return nil
}

// speaksPlain is for a port with TLS, because etcd can serve both schemes on one.
func speaksPlain(ctx context.Context, address string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/version", nil)
	if err != nil {
		return false
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// SameURLs says whether two lists have the same URLs, in any order.
func SameURLs(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// SameMember says whether two entries of a member list are equal.
func SameMember(a, b Member) bool {
	return a.ID == b.ID && a.Name == b.Name && a.Learner == b.Learner &&
		slices.Equal(a.PeerURLs, b.PeerURLs) && slices.Equal(a.ClientURLs, b.ClientURLs)
}
