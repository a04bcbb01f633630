package lostwrites

import "slices"

// This file decides what the script writes, and which keys it writes together.

// Replay says which keys the script writes besides those that are plainly lost.
type Replay struct {
	Conflicts bool // keys that the other history has written since the fork, or may have
	Leased    bool // keys that have a lease in either history
}

// hasLease says whether the key belongs to a client's session, as a lock does. To delete it could
// take the lock from a client that holds it in the other history.
func (k *Key) hasLease() bool {
	return k.Lost.Lease != 0 || k.AtFork.Lease != 0 || k.Now != nil && k.Now.Lease != 0
}

// whyLeftOut says why the script must not write a key, or nothing. Without a lowest fork the
// uncertain keys are the whole database, and to overwrite with those would undo all that the other
// history has done.
func (l *Listing) whyLeftOut(k *Key, r Replay) string {
	switch {
	case k.Status == Same:
	case k.MayPredateFork && (l.Fork.Low == 1 || !r.Conflicts):
		return "may predate the fork (--endpoints and --against tell more)"
	case k.hasLease() && !r.Leased:
		return "has a lease (--replay-leased)"
	case k.Status == Superseded && !r.Conflicts:
		return "was written since (--overwrite-conflicts)"
	}
	return ""
}

// transactions groups the keys that are written together or not at all: those that one revision has
// changed, directly or through a key that they share. A change that may predate the fork does not
// hold back a key that is certainly lost. twok's own keys are left out.
func (l *Listing) transactions() (all [][]*Key) {
	index := map[string]int{}
	parent := make([]int, len(l.Keys))
	for i, k := range l.Keys {
		parent[i] = i
		if !k.Internal {
			index[string(k.Key)] = i
		}
	}
	root := func(i int) int {
		for parent[i] != i {
			parent[i] = parent[parent[i]]
			i = parent[i]
		}
		return i
	}
	first := map[int64]int{} // the first key of each revision
	for _, c := range l.Changes {
		i, listed := index[string(c.Key)]
		if !listed || c.Revision == 0 || c.MayPredateFork && !l.Keys[i].MayPredateFork {
			continue
		}
		if other, seen := first[c.Revision]; seen {
			a, b := root(i), root(other)
			parent[min(a, b)] = max(a, b) // so that a group comes where its newest key does
		} else {
			first[c.Revision] = i
		}
	}
	all = make([][]*Key, len(l.Keys))
	for i := range l.Keys {
		if !l.Keys[i].Internal {
			all[root(i)] = append(all[root(i)], &l.Keys[i])
		}
	}
	return slices.DeleteFunc(all, func(keys []*Key) bool { return keys == nil })
}
