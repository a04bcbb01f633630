package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/testing/lab"
)

func TestLateAnswerOfTheOtherMemberCounts(t *testing.T) {
	answer := make(chan struct{})
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		<-answer
		fmt.Fprint(w, `{"etcdserver":"3.6.0"}`)
	}))
	defer peer.Close()
	mem, _, err := loadStateFile(t.TempDir())
	if err == nil {
		err = mem.updateSite(func(s *siteInfo) bool {
			s.Other = []etcdapi.Member{{ID: 2, PeerURLs: []string{peer.URL}}}
			return true
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	w := &poller{cfg: Config{ClaimAfter: time.Second}.Default(), stateFile: mem}
	defer w.other.probes.Wait()
	w.probeOther(t.Context(), 0)
	if o, _ := w.takeObservation(); o.Peer || o.Contact {
		t.Error("a member that has not answered is there")
	}
	close(answer)
	lab.Eventually(t, "the late answer", func(context.Context) error {
		if o, _ := w.takeObservation(); !o.Peer || !o.Contact {
			return errors.New("it does not count")
		}
		return nil
	})
}

func TestSilenceIsWeighedByTheRoundTrip(t *testing.T) {
	const deadline = 250 * time.Millisecond
	for _, c := range []struct {
		roundTrip, silence time.Duration
		there              bool
	}{
		{time.Millisecond, 300 * time.Millisecond, false},
		{200 * time.Millisecond, 900 * time.Millisecond, true},
		{200 * time.Millisecond, 1100 * time.Millisecond, false},
	} {
		var o otherMember
		now := time.Now()
		o.observe(now.Add(-c.roundTrip), now)
		o.observe(now.Add(-3*time.Second), now) // a lost packet is no distance
		if got := o.mayBeDelayed(now.Add(c.silence), deadline); got != c.there {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
