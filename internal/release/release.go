package release

// Version is the number of this release.
const Version = "0.6.0"

// Commit and Time (RFC 3339) name the source of a released program, and Modified is "true" if that
// had uncommitted changes. The linker sets them. In any other build they are empty, and Go's own
// build information has the same facts.
var Commit, Time, Modified string
