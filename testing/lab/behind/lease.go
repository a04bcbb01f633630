package behind

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// Lease is a client that renews a Lease each second and watches it, on one HTTP/2 connection.
type Lease struct {
	t             testing.TB
	group         *group
	renewed, seen timestamps
}

// Renew starts such a client at a site, and waits until it works. addr is its only address.
func (k *ControlPlane) Renew(site, addr string) *Lease {
	k.t.Helper()
	l, client, began := &Lease{t: k.t, group: newGroup(k.t)}, k.Client(site), time.Now()
	name := site + "-" + strings.NewReplacer(":", "-", ".", "-").Replace(addr)
	leases := addr + "/apis/coordination.k8s.io/v1/namespaces/default/leases"
	renew := func(ctx context.Context) error {
		body := fmt.Sprintf(`{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{"name":%q},`+
			`"spec":{"renewTime":%q}}`, name, time.Now().UTC().Format("2006-01-02T15:04:05.000000Z"))
		return call(ctx, client, http.MethodPatch, leases+"/"+name, body, discard)
	}
	lab.Eventually(k.t, "the Lease is renewed", renew)
	l.group.repeat(time.Second, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // as a kubelet has
		defer cancel()
		if renew(ctx) == nil {
			l.renewed.add()
		}
	})
	l.renewed.await(k.t, "the Lease is renewed", began)
	version := ""
	l.group.repeat(100*time.Millisecond, func(ctx context.Context) {
		url := leases + "?watch=1&fieldSelector=metadata.name=" + name + "&resourceVersion=" + version
		// Each error ends this watch only. One that stays shows as a gap.
		_ = call(ctx, client, http.MethodGet, url, "", func(r io.Reader) error {
			for events := json.NewDecoder(r); ; l.seen.add() {
				var e struct {
					Object struct {
						Metadata struct{ ResourceVersion string }
					}
				}
				if err := events.Decode(&e); err != nil {
					return err
				}
				version = e.Object.Metadata.ResourceVersion
				if version == "" {
					return io.EOF // an error event: begin anew
				}
			}
		})
	})
	l.seen.await(k.t, "the watch shows the Lease", began)
	return l
}

// Gaps waits until renewals and events have come for a while after a time. It returns the longest
// time between two renewals, and between two events.
func (l *Lease) Gaps(since time.Time) (renewal, watch time.Duration) {
	l.t.Helper()
	// What comes within the first half second may have been under way.
	again := l.renewed.await(l.t, "the Lease is renewed again", since.Add(500*time.Millisecond))
	l.seen.await(l.t, "the watch goes on", again)
	return l.renewed.longestGap(since), l.seen.longestGap(since)
}

// Stop ends the client.
func (l *Lease) Stop() { l.group.stop() }
