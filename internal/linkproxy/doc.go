// Package linkproxy is a TCP proxy that breaks links on request. It needs no privileges. The demo
// and the tests put it between two sites, or between a client and a store.
//
//	n := linkproxy.NewNetwork()
//	defer n.Close()
//	link, err := n.Link("a", "b", "127.0.0.1:2380") // site a connects to link.Addr()
//	n.Cut("a", "b")                                 // what a sends to b stalls
//	n.Heal("a", "b")                                // and now it arrives
//	link.EndAfter(100, linkproxy.Request)           // new connections end after 100 bytes
//
// A proxy that has to understand a protocol, because it disturbs single requests, reads that
// protocol itself and breaks its connections with a [Listener].
//
// Invariants:
//
//  1. No byte of a living connection is dropped, duplicated or reordered.
//  2. After [Network.Cut] has returned, no byte, FIN or RST crosses in that direction until
//     [Network.Heal]. Those that waited then cross in order.
//  3. After [Network.Close] has returned, no connection and no goroutine is left.
package linkproxy
