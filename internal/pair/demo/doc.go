// Package demo shows a failover and the rejoin on a real pair on loopback, for `twok demo`. Both
// etcds run under the agents of this program, and the store of the record is its own, too.
package demo
