package sites

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"twok/testing/lab"
)

const (
	podInterval = 100 * time.Millisecond
	podTimeout  = time.Second
	// quietPeriod is how long a zone has no failure before it counts as working.
	quietPeriod = 3 * time.Second
)

// pod is a client at a worker. It opens a new connection to the Service ten times a second, and reads
// an object from etcd through each.
type pod struct {
	mu       sync.Mutex
	failed   []time.Time // the beginnings of the connections
	lastErr  error
	finished time.Time // the latest beginning of those that have ended
}

func (s *testCluster) startPod(zone string) *pod {
	family, counters, rules := map[bool]string{false: "ip", true: "ip6"}[s.Options.V6], "", ""
	// A connection from before kube-proxy's first rules leaves a conntrack entry without DNAT. For
	// two minutes, each connection that gets the same source port would be refused.
	s.until("kube-proxy knows the Service", func(ctx context.Context) error {
		out, err := s.Output(ctx, worker(zone), "nft", "list", "set", family, "kube-proxy", "cluster-ips")
		if err == nil && !strings.Contains(out, s.clusterIP) {
			err = fmt.Errorf("it has %s", out)
		}
		return err
	})
	// The kernel counts where kube-proxy's rules send each new connection: 0x20 is a changed
	// destination, and 0x08 is set after the first packet.
	for _, z := range s.zones {
		counters += fmt.Sprintf("counter to_%s { }\n", z)
		rules += fmt.Sprintf("ct status & 0x28 == 0x20 %s daddr %s counter name to_%s\n", family, s.Host(z), z)
	}
	_, err := s.Output(lab.Context(s.t), worker(zone), "nft", "-f", s.write("counters.nft", fmt.Sprintf(`table inet pods {
%scounter to_none { }
chain unchanged {
type filter hook output priority -95;
%s daddr %s counter name to_none
}
chain out {
type filter hook postrouting priority 200;
%s}
}
`, counters, family, s.clusterIP, rules)))
	s.Must(err)

	cert, err := tls.LoadX509KeyPair(s.admin, s.admin)
	s.Must(err)
	dial := s.From(worker(zone))
	client := &http.Client{Timeout: podTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		// The lab's certificate does not name the Service's address.
		TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, podTimeout)
			defer cancel()
			return dial(ctx, addr)
		},
	}}
	p := &pod{}
	var wg sync.WaitGroup
	s.t.Cleanup(wg.Wait)
	wg.Go(func() {
		for tick := time.Tick(podInterval); s.t.Context().Err() == nil; <-tick {
			wg.Go(func() { p.connect(client, net.JoinHostPort(s.clusterIP, "443")) })
		}
	})
	return p
}

func (p *pod) connect(client *http.Client, service string) {
	began := time.Now()
	url := "https://" + service + "/api/v1/namespaces/default"
	resp, err := client.Get(url)
	if err == nil {
		_, err = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("status %d", resp.StatusCode)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if began.After(p.finished) {
		p.finished = began
	}
	if err != nil {
		p.failed = append(p.failed, began)
		p.lastErr = err
	}
}

// since returns how many connections have failed, until when, and whether that is over.
func (p *pod) since(t time.Time) (failed int, until time.Duration, over bool, last error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, began := range p.failed {
		if began.After(t) {
			failed++
			until = max(until, began.Sub(t)+podInterval)
			last = p.lastErr
		}
	}
	return failed, until, p.finished.Sub(t) > until+quietPeriod+podTimeout, last
}

// sent counts connections by "FROM>TO", which are zones. TO is "none" if no rule has matched.
type sent map[string]int

func (s *testCluster) sent() sent {
	s.t.Helper()
	all := sent{}
	for _, from := range s.zones {
		out, err := s.Output(lab.Context(s.t), worker(from), "nft", "list", "table", "inet", "pods")
		s.Must(err)
		for _, m := range regexp.MustCompile(`counter to_(\w+) \{\s*packets (\d+)`).FindAllStringSubmatch(out, -1) {
			all[from+">"+m[1]], err = strconv.Atoi(m[2])
			s.Must(err)
		}
	}
	return all
}

func (now sent) since(before sent) sent {
	diff := sent{}
	for route, n := range now {
		if n > before[route] {
			diff[route] = n - before[route]
		}
	}
	return diff
}

// outcome is what the pods of all zones have met since an event.
type outcome struct {
	failed int
	until  time.Duration // the last failure
	over   bool
	err    error
	sent   sent // since the event
	after  sent // in three further seconds
}

func (o outcome) String() string {
	until := fmt.Sprintf("for %.1f s", o.until.Seconds())
	if !o.over {
		until = fmt.Sprintf("still after %.0f s", o.until.Seconds())
	}
	return fmt.Sprintf("%d failed, %s; sent %v, then %v", o.failed, until, map[string]int(o.sent), map[string]int(o.after))
}

// measure makes an event happen, and waits until no connection fails any more, or for 35 s.
func (s *testCluster) measure(event func()) (o outcome) {
	s.t.Helper()
	before := s.sent()
	event()
	for began := time.Now(); !o.over && time.Since(began) < 35*time.Second; time.Sleep(podInterval) {
		o = outcome{over: true}
		for _, p := range s.pods {
			failed, until, over, err := p.since(began)
			o.failed += failed
			o.until = max(o.until, until)
			o.over = o.over && over
			if err != nil {
				o.err = err
			}
		}
	}
	then := s.sent()
	time.Sleep(quietPeriod)
	o.sent = then.since(before)
	o.after = s.sent().since(then)
	return o
}

// checkRoutes checks that connections took exactly these routes, such as "a>a b>c".
func (s *testCluster) checkRoutes(what string, got sent, routes string) {
	s.t.Helper()
	got = maps.Clone(got)
	maps.DeleteFunc(got, func(route string, _ int) bool { return strings.HasSuffix(route, ">none") })
	ok := len(got) == len(strings.Fields(routes))
	for _, route := range strings.Fields(routes) {
		ok = ok && got[route] > 0
	}
	if !ok {
		s.t.Errorf("%s: connections went %v, want %s", what, got, routes)
	}
}

// works checks that no connection fails after an event, and which routes they take in the end.
func (s *testCluster) works(what, routes string, event func()) {
	s.t.Helper()
	began := time.Now()
	o := s.measure(event)
	s.logf("%s: %v", what, o)
	for zone, p := range s.pods {
		if failed, _, _, err := p.since(began); failed > 0 {
			s.t.Errorf("%s: %d connections of zone %s have failed: %v", what, failed, zone, err)
		}
	}
	if routes != "" {
		s.checkRoutes(what, o.after, routes)
	}
}

// settle waits until no connection has failed for some seconds.
func (s *testCluster) settle() {
	s.t.Helper()
	s.until("the pods work", func(context.Context) error {
		for zone, p := range s.pods {
			if _, _, over, err := p.since(s.began); !over {
				return fmt.Errorf("zone %s: %v", zone, err)
			}
		}
		return nil
	})
}
