// Package trace reads and checks what two agents wrote down while they ran (twok agent --trace).
//
// A trace holds every event that an agent's core was given and every action that it asked for.
// [Read] merges the traces of both agents by time, so both must have run on one machine.
//
// [Replay] gives each event to failover.Step again. The core must ask for the same actions, in the
// same phase, for the same reason. So the agent does what its core says, and nothing else.
//
// [Assert] holds the answers that the core was given to what the protocol expects of them. These
// are faults that lose no write in most runs, so no check of the clients' history sees them:
//
//   - A claim carries no commit mark (P15).
//   - A read of the record shows no older generation than an agent knew when the read began (A1).
//   - A member that rejoins is no voter before its agent asks for its promotion (P12).
//   - A comparison of the key spaces finds them equal (P12).
//   - A member that had a leader takes over without waiting out an earlier stop, and one that a
//     check bars is neither restarted nor added again (P22).
package trace
