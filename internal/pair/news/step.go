package news

import (
	"cmp"
	"slices"
	"time"

	"twok/internal/notify"
)

const (
	// The alerts TwokNotBack and TwokMaintenance have the same times.
	rebootLimit      = 15 * time.Minute
	maintenanceLimit = 24 * time.Hour
	// settleTime is how long protection has to last, so that a flapping pair is one problem.
	settleTime = 5 * time.Second
	// repeatAfter is the time between two messages of one outage.
	repeatAfter = 15 * time.Minute
)

// ConfirmationTimeout is how long a living survivor needs at most for its next confirmation. It
// confirms once a minute (P10); the rest is for a slow store.
const ConfirmationTimeout = 90 * time.Second

// Told is what an agent has reported. Its JSON is stored.
type Told struct {
	WasProtected bool `json:"was_protected,omitempty"` // see invariant 5
	// Open says that a message awaits its "protected again".
	Open bool `json:"open,omitempty"`
	// Unprotected says that the present loss of protection was reported. It implies Open.
	Unprotected bool `json:"unprotected,omitempty"`
	// Unheard says that the message of it was given up, so the other agent has to send its own.
	Unheard bool `json:"unheard,omitempty"`
	// NoWrites says that an outage was reported, and its end was not.
	NoWrites bool `json:"no_writes,omitempty"`
	// BackupsFail says that a problem of the backups was reported, and its end was not.
	BackupsFail bool               `json:"backups_fail,omitempty"`
	Takeover    string             `json:"takeover,omitempty"`    // the ID of the last one
	LostWrites  string             `json:"lost_writes,omitempty"` // the member ID of the last ones
	Credentials map[string]Notice  `json:"credentials,omitempty"` // by name
	Renewals    map[string]Renewal `json:"renewals,omitempty"`    // likewise
}

// After adds what an earlier process has told, for an agent that has read it late.
func (t Told) After(earlier Told) Told {
	t.WasProtected = t.WasProtected || earlier.WasProtected
	t.Open = t.Open || earlier.Open
	t.Unprotected = t.Unprotected || earlier.Unprotected
	t.Unheard = t.Unheard || earlier.Unheard
	t.NoWrites = t.NoWrites || earlier.NoWrites
	t.BackupsFail = t.BackupsFail || earlier.BackupsFail
	t.Takeover = cmp.Or(t.Takeover, earlier.Takeover)
	t.LostWrites = cmp.Or(t.LostWrites, earlier.LostWrites)
	if len(t.Credentials) == 0 {
		t.Credentials = earlier.Credentials
	}
	if len(earlier.Renewals) > 0 {
		t.Renewals = earlier.Renewals
	}
	return t
}

// Without notes the messages that were given up.
func (t Told) Without(dropped []notify.Event) Told {
	t.Unheard = t.Unprotected && (t.Unheard || slices.Contains(dropped, notify.Unprotected) ||
		slices.Contains(dropped, notify.LostWrites))
	return t
}

// State is what Step needs of earlier views. It begins with only Told.
type State struct {
	Told
	// Each limit counts from the last moment that it does not apply to: maintenanceLimit from
	// protection, rebootLimit also from a drain or a pause, and View.After from any planned work.
	protectedAt, maintainedAt, excusedAt time.Time
	// unprotectedAt is where settleTime counts from.
	unprotectedAt time.Time
	// coveredAt is when the other agent last showed that it has reported the problem. Its report is
	// gone for a moment when it restarts.
	coveredAt time.Time
	// writesUntil is when the last sign of a member that accepts writes stops counting.
	writesUntil time.Time
	confirmedAt int64     // as in Writer
	hasNewSign  bool      // the last view had such a sign
	repeatAt    time.Time // of the outage's message
	// backupAsToldAt is when the backups last were as Told has them.
	backupAsToldAt time.Time
}

// Step returns the next state, and the messages that a view calls for, without their stamps.
func Step(s State, v View) (_ State, messages []notify.Message) {
	say := func(event notify.Event, text string) {
		messages = append(messages,
			notify.Message{Event: event, Text: text, Member: v.Name, Generation: v.Own.Generation})
	}
	s = s.timed(v)
	if t := v.Takeover; t.ID != "" && t.ID != s.Takeover {
		s.Takeover = t.ID
		s.WasProtected = true
		s.Open = true
		say(notify.TookOver, t.sentence(v.name())+".")
	}
	if lost := v.Own.LostWrites; lost.Is() && lost.Member != s.LostWrites {
		s.LostWrites = lost.Member
		s.Open = true
		s.Unprotected = true
		say(notify.LostWrites, "Writes that the etcd member "+v.name()+
			" has acknowledged may be lost; run twok status there to recover them.")
	}
	s.WasProtected = s.WasProtected || v.WasPair || v.Protected()
	switch isOutage := s.WasProtected && v.Now.After(s.writesUntil); {
	case isOutage && !v.Now.Before(s.repeatAt):
		s.NoWrites = true
		s.Open = true
		s.repeatAt = v.Now.Add(repeatAfter)
		say(notify.NoWrites, "No etcd member is known to accept writes, as far as "+v.name()+
			" can tell ("+v.Own.Reason+"); run twok status, and read docs/tasks/no-writes.md.")
	case s.NoWrites && s.hasNewSign:
		s.NoWrites = false
		s.repeatAt = time.Time{}
		say(notify.WritesResumed, "An etcd member accepts writes again.")
	}
	switch {
	case s.isSettled(v) && s.Open:
		s.Open = false
		s.Unprotected = false
		say(notify.Protected, "The etcd pair is protected again.")
	case !v.Protected() && s.WasProtected && !s.Unprotected && !s.NoWrites && s.isOverdue(v):
		s.Open = true
		s.Unprotected = true
		say(notify.Unprotected,
			"The etcd pair is not protected, because "+v.problem()+"; run twok status.")
	}
	s, event, text := s.withBackups(v)
	if event != "" {
		say(event, text)
	}
	s.Renewals, v.Credentials = withStarts(s.Renewals, v)
	if due := dueCredentials(s.Credentials, v); len(due) > 0 {
		s.Credentials = withNotices(s.Credentials, due, v.Now)
		say(notify.CredentialExpires, expirySentence(due, v))
	}
	return s, messages
}

// timed brings the timers up to date.
func (s State) timed(v View) State {
	isFirst := s.protectedAt.IsZero()
	if isFirst || !v.Protected() {
		s.unprotectedAt = v.Now
	}
	if isFirst || s.isSettled(v) || !s.WasProtected {
		s.protectedAt = v.Now
		s.maintainedAt = v.Now
		s.excusedAt = v.Now
	}
	if v.isPlanned() {
		s.excusedAt = v.Now
	}
	if v.isPaused() || v.Own.Drain && !v.HandOver {
		s.maintainedAt = v.Now
	}
	s = s.withWriter(v, isFirst)
	if v.Other != nil && v.Other.Notified {
		s.coveredAt = v.Now
	}
	return s
}

// withWriter takes a confirmation that it reads for the first time as a reason to wait for the next
// one, but not as the end of an outage.
func (s State) withWriter(v View, isFirst bool) State {
	confirms := v.Writer.ConfirmedAt != 0 && v.Writer.ConfirmedAt != s.confirmedAt
	s.hasNewSign = v.seesWrites() || confirms && s.confirmedAt != 0
	switch {
	case confirms, v.seesWrites() && v.Writer.ConfirmedAt != 0:
		s.writesUntil = v.Now.Add(max(v.After, ConfirmationTimeout))
	case v.seesWrites(), isFirst:
		s.writesUntil = v.Now.Add(v.After)
	}
	s.confirmedAt = v.Writer.ConfirmedAt
	return s
}

func (s State) isSettled(v View) bool {
	return v.Protected() && v.Now.Sub(s.unprotectedAt) >= min(settleTime, v.After/4)
}

// isOverdue says whether it is this agent's turn to report a loss of protection (invariant 3).
func (s State) isOverdue(v View) bool {
	now := v.Now
	if !v.leads() {
		now = now.Add(-v.After / 2)
	}
	if now.Sub(s.coveredAt) <= v.After {
		return false
	}
	return now.Sub(s.excusedAt) > v.After ||
		now.Sub(s.maintainedAt) > max(rebootLimit, v.After) ||
		now.Sub(s.protectedAt) > max(maintenanceLimit, v.After)
}
