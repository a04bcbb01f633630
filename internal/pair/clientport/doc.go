// Package clientport says how a command that operates a pair reaches the members' client ports.
// What the user has not given is taken from the etcd of this machine, as an agent takes it.
package clientport
