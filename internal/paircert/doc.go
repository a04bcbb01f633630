// Package paircert keeps the certificates that twok issues for an etcd that has none.
//
//	err := paircert.Installed.Provide(paircert.Peer, ca, hosts, time.Now())
//	renewed, err := paircert.Installed.Renew(time.Now())
//
// Invariants:
//
//  1. Each port has a CA of its own, so a client's certificate does not open the peer port.
//  2. Both members have the CAs' keys, and nobody else. So either one can invite a new machine, and
//     each renews its own certificates without the other.
//  3. A renewal keeps each key, and so replaces one file at a time. etcd reads a certificate for
//     each connection. It reads a CA at its start, for which a renewal leaves it ten years.
//  4. No certificate has a common name, which etcd would take for a user.
package paircert
