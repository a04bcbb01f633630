package failover

import "cmp"

// Title is by what right a member leads alone, as its own etcd shows it. Two such members of one
// cluster read the same two titles, so exactly one of them is outranked (P37).
type Title struct {
	Member uint64
	Token  Token
	Term   uint64
	// Generation is the one in its agent's report, which only a survivor that the record names keeps
	// up. Zero: there is no report.
	Generation uint64
	// Restored says that it leads a new cluster, which has the token from a snapshot of the pair.
	Restored bool
	// Forgotten says that its store responds without its record. Only its own agent knows that.
	Forgotten bool
}

// Outranks says whether this member goes on, and the other one stops.
func (t Title) Outranks(other Title) bool {
	// While the record stands, it stops a restored cluster (P23). Without it, that is a rollback.
	if t.Restored || other.Restored {
		return !other.Restored && other.Forgotten
	}
	// A move raises the token's generation, and ends the record that the other token belongs to.
	moved := 0
	if t.Token.RecordID != other.Token.RecordID {
		moved = cmp.Compare(t.boundAt(), other.boundAt())
	}
	forcedLater := cmp.Compare(t.Term>>32, other.Term>>32)
	claimedLater := cmp.Compare(max(t.Generation, t.Token.Generation),
		max(other.Generation, other.Token.Generation))
	return cmp.Or(moved, forcedLater, claimedLater, cmp.Compare(other.Member, t.Member)) > 0
}

// boundAt is the generation at which the member got its record. One that an order has made anew
// comes after every move (P18).
func (t Title) boundAt() uint64 {
	if t.Generation > t.Token.Generation+unseenGenerations {
		return t.Generation
	}
	return t.Token.Generation
}
