package member

import (
	"errors"
	"fmt"
	"regexp"

	"twok/walsurgery"
)

// An entry that sets the cluster version is small, and holds the version as text: in a
// ClusterVersionSetRequest, or in etcd 3.5's write of the v2 key /0/version.
const (
	maxVersionEntry = 128
	v2VersionKey    = "/0/version"
)

var below36 = regexp.MustCompile(`3\.[0-5]\.0`)

// OlderVersion returns the index of the first entry after the log's snapshot, and up to the index
// until, that sets a cluster version below 3.6. etcd 3.6 takes that for a downgrade when it replays
// the entry, and takes a snapshot (P33). Zero: there is none.
func OlderVersion(log *walsurgery.Log, until uint64) (uint64, error) {
	for e := range log.From(log.Summary().Snapshot.Index + 1) {
		if e.Index > until {
			break
		}
		if e.Err != nil && !errors.Is(e.Err, walsurgery.ErrUnexpectedFormat) {
			return 0, fmt.Errorf("look for the cluster version: %w", e.Err)
		}
		if e.Kind == walsurgery.KindNormal && setsOlderVersion(e.Data) {
			return e.Index, nil
		}
	}
	return 0, nil
}

func setsOlderVersion(payload []byte) bool {
	if len(payload) > maxVersionEntry || !below36.Match(payload) {
		return false
	}
	r, err := DecodeRequest(payload)
	if r == nil {
		v2, _ := decodeV2(payload)
		return err != nil || v2.path == v2VersionKey
	}
	return r.ClusterVersionSet != nil
}
