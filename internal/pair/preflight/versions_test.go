package preflight

import "testing"

func TestVersions(t *testing.T) {
	for version, want := range map[string]struct{ stale, loses bool }{
		"3.5.4": {true, true}, "3.5.19": {true, true}, "3.5.20": {true, false}, "3.5.27": {true, false}, "3.5.28": {}, "3.5.35": {},
		"3.6.0": {true, false}, "3.6.8": {true, false}, "3.6.9": {}, "3.6.9-rc.1": {}, "3.7.0": {}, "": {}, "3.6": {}, "x.y.z": {},
	} {
		if s, l := StaleReads(version), losesPromotions(version); s != want.stale || l != want.loses {
			t.Errorf("%q: stale reads %t, loses promotions %t, want %+v", version, s, l, want)
		}
	}
}
