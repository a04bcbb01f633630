// Package placement says whether a pod could run on another node, and whether it may do so while
// its first copy may still run. It has no I/O.
//
// It follows the scheduler's filters for taints, node affinity, requests, host ports, affinity
// between pods, and topology spread. It leaves out priorities, init containers and the topology of
// volumes. Nothing but a needless restart, or a later one, depends on its being right.
package placement
