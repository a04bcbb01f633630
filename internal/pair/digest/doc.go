// Package digest is the home of the key /twok/digest in etcd. By it the agents of a learner and of
// the survivor compare their key spaces (P12), each from its own database file. etcd's own hash
// would stop the survivor's writes for seconds, and reading the keys would send them all over the
// link.
//
//	the learner's agent writes   {"format":1,"state":"wanted"}
//	the survivor's agent writes  {"format":1,"state":"running","revision":R}
//	and then                     {"format":1,"state":"done","revision":R,"digest":{…}}
//
// R is the revision of the first write. Without a digest the last state is "compacted", or "failed"
// with an "error".
//
// # Invariants
//
//  1. An answer is written only over the value that it answers, and counts only for its revision.
//  2. An agent that does not know the key is no error: Compare says that nobody has answered.
package digest
