// Package assumptions tests, on real etcd of every version, what the protocol takes from etcd and
// cannot enforce.
//
//   - A0: the order in which a configuration change becomes durable, when a restarted member opens its
//     client port, and PreVote.
//   - A4: what etcd does with the messages of a live takeover. With TWOK_OLDEST these tests take the
//     oldest supported release of each line.
package assumptions
