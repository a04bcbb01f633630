package rejoin

import etcdapi "twok/internal/etcd/api"

// NudgeKey is the key that is written through the survivor to move the learner on.
//
// Deprecated: a Survivor writes the key itself, and callers need not know it.
const NudgeKey = etcdapi.NudgeKey

// Minor turns "3.6.16" into 3<<16|6; zero if that is not a version.
//
// Deprecated: the methods of Survivor return versions in this form already.
func Minor(v string) uint32 { return etcdapi.Minor(v) }
