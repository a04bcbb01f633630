package leader

import (
	"reflect"
	"testing"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/roundtrip"
)

func TestWeightsOfFormerMembersAreDropped(t *testing.T) {
	w := weights{ByID: map[string]int{"a": 1, "b": 2, "c": 3}, revision: 7}
	got := w.with(0xa, 0, []etcdapi.Member{{ID: 0xa}, {ID: 0xb}, {ID: 0xd}})
	if want := (weights{ByID: map[string]int{"b": 2}, revision: 7}); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestTimeoutFollowsTheFarthestVoter(t *testing.T) {
	cfg := Defaults()
	p := newPoller(&cfg)
	add := func(id uint64, rtt time.Duration) {
		p.others[id] = &remote{}
		p.others[id].meter.Add(rtt)
	}
	add(1, time.Millisecond)
	if p.timeout() != cfg.Timeout {
		t.Errorf("on a LAN: %v", p.timeout())
	}
	add(2, roundtrip.Far)
	if p.timeout() != roundtrip.Allowance(roundtrip.Far) {
		t.Errorf("with a distant voter: %v", p.timeout())
	}
}

// Of five voters, 1 leads and 2 is cut off. 3 may ask first, and 4 is the local member.
func TestTurnsAreLongerBetweenDistantSites(t *testing.T) {
	settings := Defaults().DecisionSettings
	asksAt := func(rtt time.Duration) time.Duration {
		obs := Observation{RoundTrip: rtt}
		for id := range uint64(5) {
			obs.Members = append(obs.Members, Member{ID: id + 1, Answered: true, Leader: 1, Peer: Reached})
		}
		obs.Members[1].Leader = 0
		obs.Self = obs.Members[3]
		var s State
		for ; obs.Now < time.Minute; obs.Now += minPollInterval {
			var d Decision
			s, d = Step(s, obs, settings)
			if d.Transfer() {
				break
			}
		}
		return obs.Now
	}
	lan, far := asksAt(time.Millisecond), asksAt(roundtrip.Far)
	if lan != settings.Hold+settings.Interval+2*minPollInterval || far != settings.Hold+settings.Interval+7*roundtrip.Far {
		t.Errorf("it asks after %v on a LAN, and after %v between distant sites", lan, far)
	}
}
