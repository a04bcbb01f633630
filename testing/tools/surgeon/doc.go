// Command surgeon runs one operation of walsurgery in a process of its own, so
// that a test can kill it or make a call of it fail. Built with -tags failpoints.
//
// It says on the standard output when the operation has succeeded, before it closes
// the log. Exit status: 0 done, 1 failed with an error as walsurgery promises it,
// 3 with another one.
//
// SURGEON_SEGMENT is the size of a segment; SURGEON_JOIN, _AFTER and _TERM: see joining; SURGEON_AS: see staged. With SURGEON_AGAIN a failed operation
// is done once more in the same process, as the agent does it; the exit status is
// that of the second time.
package main
