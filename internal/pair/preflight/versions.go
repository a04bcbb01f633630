package preflight

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	etcdapi "twok/internal/etcd/api"
)

// newestLine is the last release line of etcd whose files twok knows.
const newestLine = "3.7"

// SupportedLine says whether twok knows the files of an etcd release line (see etcdapi.Minor).
func SupportedLine(minor uint32) bool {
	return minor >= etcdapi.Minor("3.5") && !isLaterLine(minor)
}

// isLaterLine says whether an etcd release line is newer than all that twok knows.
func isLaterLine(minor uint32) bool { return minor > etcdapi.Minor(newestLine) }

// upgradeTwok is the remedy for such a line.
func upgradeTwok(minor uint32) string {
	return "upgrade twok on both members to a release that supports etcd " + lineName(minor)
}

func lineName(minor uint32) string { return fmt.Sprintf("%d.%d", minor>>16, minor&0xffff) }

// Supported says whether twok may change the files of this etcd version.
func Supported(version string) bool {
	return SupportedLine(etcdapi.Minor(version)) && !losesPromotions(version)
}

// liveLines are the release lines on which testing/e2e/assumptions tests A4. A line can be
// supported before it is listed here.
var liveLines = []string{"3.5", "3.6", "3.7"}

// LiveTested says whether the live takeover may be used on this etcd version (P30).
func LiveTested(version string) bool {
	onLine := func(line string) bool { return etcdapi.Minor(line) == etcdapi.Minor(version) }
	return Supported(version) && slices.ContainsFunc(liveLines, onLine)
}

// olderPatch says whether an etcd version ("3.5.19") is of this release line and older than the
// patch release. It is false for a version that cannot be parsed.
func olderPatch(version, line string, patch int) bool {
	rest, ok := strings.CutPrefix(version, line+".")
	if !ok {
		return false
	}
	number, _, _ := strings.Cut(rest, "-")
	n, err := strconv.Atoi(number)
	return err == nil && n < patch
}

// StaleReads says whether this etcd can serve a stale read as a leader that was paused and woke up
// (F26, etcd issue 20418).
func StaleReads(version string) bool {
	return olderPatch(version, "3.5", 28) || olderPatch(version, "3.6", 9)
}

// losesPromotions says whether this etcd does not write the promotion of a learner into its
// database. Its Raft starts from another file, so it works by itself; but a claim is decided by the
// database (P5), in which the member is a learner for ever.
func losesPromotions(version string) bool { return olderPatch(version, "3.5", 20) }
