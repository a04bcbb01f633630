package maintain

import (
	"errors"
	"testing"
)

func TestCouldRejoin(t *testing.T) {
	for name, c := range map[string]struct {
		Leaver
		refused bool
	}{
		"armed":                {Leaver{Armed: true, NextEtcd: 6, OtherEtcd: 6}, false},
		"about to be upgraded": {Leaver{Armed: true, NextEtcd: 7, OtherEtcd: 6}, false},
		"the older etcd":       {Leaver{Armed: true, NextEtcd: 6, OtherEtcd: 7}, true},
		"not armed":            {Leaver{Reason: "preflight"}, true},
		"a check that bars":    {Leaver{Armed: true, Checks: errors.New("etcd-version")}, true},
	} {
		if err := c.CouldRejoin(); errors.Is(err, ErrRefused) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
