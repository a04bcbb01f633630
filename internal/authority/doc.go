// Package authority makes and renews the CAs that twok installs, for an arbiter and for etcd, and
// issues their certificates. It reads and writes no file.
//
//	ca, err := authority.NewCA("twok arbiter CA", time.Now())
//	server, err := ca.Issue([]string{"arbiter.example"})
//
// Invariants:
//
//  1. A renewal keeps the CA's name and key, so a join token stays valid.
//  2. The CA follows each certificate in its chain.
package authority
