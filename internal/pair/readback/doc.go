// Package readback is how a command writes the record, in every kind of store: a write counts only
// when a read has shown it (P1).
//
// A store's success proves nothing, because a firewall or a proxy before the store can answer in
// its place. Nor does a lost reply or a conflict disprove a write, because a gateway can repeat a
// request. So [Write.Do] reads after all three.
//
// An agent may overwrite the value before that read. The caller therefore says by which later
// values its write is shown too.
package readback
