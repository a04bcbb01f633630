// Command cmd replays the traces of a pair's two agents, which have to have run on one machine:
//
//	go run ./testing/chaos/trace/cmd A.jsonl B.jsonl
//
// If the core decides otherwise than an agent did, it prints the line and ends with status 1. See
// package trace.
package main
