// Figures cuts real pairs many times and prints tables.
//
//	go run ./testing/bench/figures [flags]
//
// It starts a pair (--twok, default bin/twok) for each of --versions and --cuts, with etcd's default
// timing, cuts and heals it --rounds times, and prints for each the medians and maxima of the time
// from the cut to the first write and from the heal to whole, and how often the former leader won.
// If a round takes more than three times the median, the pair's logs are kept and named.
// With --rest it measures a whole pair's agents instead: memory and CPU beside a light load.
// With --memory 200,2000 it fills a pair with so many MB, and measures the agents' peak memory in a
// claim, a rejoin and an undrain, under a limit of 100 MB.
// On a real store:
//
//	go run ./testing/tools/store s3 go run ./testing/bench/figures --versions 3.7 --cuts link --rounds 20
//
// The agents' trace of every run is replayed and checked (testing/chaos/trace). The status is 1 if any
// run lost a write, did not become whole, left a trace that is refused or failed otherwise; the
// others still run.
package main
