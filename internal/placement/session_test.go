package placement

import (
	"encoding/base64"
	"reflect"
	"testing"
	"time"

	"twok/internal/etcdapi"
)

func TestRenewal(t *testing.T) {
	now := time.Unix(1000, 0)
	jwt := func(claims string) string {
		return "e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln"
	}
	for token, want := range map[string]time.Time{
		jwt(`{"exp":1300}`): time.Unix(1150, 0),
		jwt(`{"exp":900}`):  {}, jwt(`[`): {}, "simple.17": {}, "": {},
	} {
		if got := renewal(token, now); !got.Equal(want) {
			t.Errorf("%q: %v, want %v", token, got, want)
		}
	}
}

func TestWeightsOfFormerMembersAreDropped(t *testing.T) {
	w := weights{ByID: map[string]int{"a": 1, "b": 2, "c": 3}, revision: 7}
	got := w.with(0xa, 0, []etcdapi.Member{{ID: 0xa}, {ID: 0xb}, {ID: 0xd}})
	if want := (weights{ByID: map[string]int{"b": 2}, revision: 7}); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}
