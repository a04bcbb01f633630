// Package news decides what an agent tells people: [Step] returns its notifications, and [RoleOf]
// the sentence for its log. Both are pure functions, and no decision of the core depends on them.
//
// # Invariants
//
//  1. A pair is protected only while both members are armed, and neither reports lost writes.
//  2. Only the survivor reports a takeover. A drain, a hand-over and a move are none.
//  3. The leader's agent reports a loss of protection first. The other agent does so later, unless
//     it sees that the first message was delivered. So a partition gives two messages, never none.
//  4. An agent that has reported a problem also reports its end, once. Nobody else does.
//  5. A cluster that has never been a whole pair has not lost its protection.
//  6. Each agent that sees no sign of a writer reports that, and repeats it until it sees one.
//  7. [Told] outlives the process, so that a restart repeats nothing. The timers start again.
package news
