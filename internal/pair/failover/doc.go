// Package failover is the decision core of twok: what an agent does next, as a
// function of values.
//
//	Step(State, Event) (State, []Action)
//
// There is no clock, no network, no file and no goroutine here; time comes as
// ticks, randomness and nonces as fields of events. State, Event and Action are
// comparable values, so that a state can be a map key: the same code runs in the
// agent, in a simulation and in an exhaustive explorer. Here "the agent" is whichever of these
// observes, feeds the events in and carries the actions out.
//
// Rules such as P7 and assumptions such as A1 are those of docs/design/protocol.md. Numbers such as
// F35 are the rows of "Failures from the field" in testing/chaos/README.md. Terms such as order,
// fenced and commit mark are in the glossary of docs/concepts.md.
//
// # Where to read
//
// state.go has the State, obs.go what the agent observes, and action.go the actions and events.
// relation.go compares a token with the record, which most rules begin with.
// step.go dispatches each event: a tick to the method step<Phase> of the current phase, and a reply
// to the method on<Event>. These are in the files step_*.go, by subject. None of them blocks: a
// method emits an action, and the reply to it continues the work in a later step.
//
// # What is decided here
//
//   - Eligible: whether a member may claim, from its own data and the record (P4, P5, P6, P11).
//   - Rehearse, State.Armed: whether it could, before a claim is due (P35).
//   - Claim, Confirm, NoteWhole, …: every change of the record (P2, P10, P14, P15, P17).
//   - Refusals: what forbids each operation, as one table (rules.go).
//   - KeepLog, State.LosesWrites: whether a loser may keep its log, or has to report it (P13, P36).
//   - Start.WhyNot: whether etcd may start (P38).
//   - Title.Outranks: which of two lone leaders goes on (P37).
//   - Step: when to poll, stop, claim, append, fence, and how to rejoin (P7, P12, P14, P16);
//     when to repair or restart etcd (P33), and to transfer the leadership (P32).
//
// # Contract with the agent
//
//   - Every Action gets exactly one reply event, of the kind its documentation
//     names; a deadline that passes is a reply too (outcome Unknown). At most one
//     arbiter action (ReadRecord, Swap) and one site action (all others, also the calls to the
//     other member) is in flight at a time. A reply that is not expected is ignored.
//   - Stop is answered after the locks are held (or not); they stay held until Release. That
//     time is the critical section. A live claim is one without Stop and Release (P30).
//   - Before a Swap whose Claim field is set the agent stores its Own beside
//     the data, durably (P16); if that fails the swap is not sent.
//   - Tick comes at a steady rate; Params count in ticks.
//
// # Invariants
//
//  1. Append is emitted only directly after a read has shown the Swap of the same critical
//     section, on data read in that critical section (P7). So is SendVote, and each further
//     message only when etcd has saved exactly the one before (P31).
//  2. Swap with Claim set is emitted only in a critical section, on a record
//     read after its beginning, and only if Eligible says so; the exceptions are
//     reasserted (P17), takenBack (P16), DrainClaim (P19) and givenBack (P21), which append
//     nothing.
//  3. Between Stop and Release no other member's call is made, except to rejoin (P12).
//  4. No action that destroys or hides data (Rewrite) is emitted before
//     the survivor has added the new member ID (P12).
//  5. Time decides when, never whether (P20): no Reason is granted or lifted by a counter alone,
//     except the rate limits, which only delay.
//  6. An action that Touches etcd or its data names an Operation, and is emitted only if the table
//     allows that one. Nothing else in the agent touches them.
package failover
