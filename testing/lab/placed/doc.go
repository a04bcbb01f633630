// Package placed runs `twok leader` beside the members of a cluster in namespaces. Its tests and
// its benchmarks share it.
//
//	r := placed.Start(t, cluster.Options{Members: 3})
//	for _, row := range placed.Rows(3) {
//		plain, ours := r.Play(row, false), r.Play(row, true)
//	}
package placed
