package failover

import "twok/arbiter"

// Fallback is why a claim restarts etcd although the agent is set to a live takeover (P30).
type Fallback uint8

// The causes.
const (
	NoFallback Fallback = iota
	FallbackForced
	FallbackVersion
	FallbackSilent
	FallbackData
	FallbackMembers
	FallbackNotSaved
	FallbackLogChanged
	numFallbacks
)

// fallbackTexts has the names of /health and the metrics, and their meaning.
var fallbackTexts = [numFallbacks]struct{ name, meaning string }{
	NoFallback:         {"setting", "as set by --takeover"},
	FallbackForced:     {"forced-claim", "a forced claim always restarts etcd"},
	FallbackVersion:    {"etcd-version", "the live takeover is not tested on this version of etcd"},
	FallbackSilent:     {"etcd-silent", "etcd did not respond on its client port"},
	FallbackData:       {"data-unreadable", "the data could not be read while etcd was running"},
	FallbackMembers:    {"membership-change", "the log has a learner, or an unfinished removal"},
	FallbackNotSaved:   {"message-not-saved", "etcd did not save one of the agent's messages"},
	FallbackLogChanged: {"log-changed", "etcd's term or log changed during the claim"},
}

func (f Fallback) String() string { return fallbackTexts[f].name }

// Meaning is the cause in words.
func (f Fallback) Meaning() string { return fallbackTexts[f].meaning }

// Takeover is a claim whose append is complete.
type Takeover struct {
	Generation uint64 // of the claim; zero: there was none
	Live       bool
	Fallback   Fallback
}

// Way is the word of --takeover for it.
func (t Takeover) Way() string {
	if t.Live {
		return "live"
	}
	return "restart"
}

// RaftState is what a running etcd has saved in its WAL.
type RaftState struct {
	Term, Vote, Commit uint64
	Last               arbiter.Position
}

// Answers says whether the agent can stop waiting for a message of a live append: etcd has saved
// its result, or something that rules it out. Whether that is the right result, the core decides.
func (r RaftState) Answers(message Action) bool {
	switch message.Kind {
	case SendStepDown:
		return r.Term >= message.Term
	case SendVote:
		return r.Term >= message.Term || r.Last != message.After
	case SendRemoval:
		return r.Term > message.Term || r.Last != message.After
	}
	return r.Term > message.Term || r.Commit >= message.After.Index
}
