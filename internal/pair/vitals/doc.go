// Package vitals tells a sick site or link from a sound one, by the agent's own probes.
// It has no clock and makes no call.
//
// Its verdicts decide who claims first and when a learner is promoted. No rule of safety depends on
// them (P20).
//
// # Invariants
//
//  1. One event gives no verdict, however long it lasts: a partition, a freeze, or one slow sync.
//  2. Distance gives none either. An answer is late only beside the fastest recent one.
//  3. Delay is not loss. A link is lossy only if TCP repeats packets, and no queue explains that.
//  4. The zero value of each type has measured nothing, and finds nothing.
package vitals
