// Package membership sums up etcd's member lists. It has no I/O and imports only the standard
// library, so the core, the models and the library rejoin all read a list in the same way.
package membership
