// Package stores is what internal/pair/probe says of real stores, right and wrong ones, how many pairs
// share one, and how each store copes with dead name servers, rate limits and other quirks. It has
// tests only.
//
// The tests in clouds_test.go run the stores azblob and gcs on emulators: Azurite, and fake-gcs-server
// behind a front that checks the token and takes one write a second. Every endpoint and token service
// is on loopback. `make check STEP=test-clouds` runs them.
package stores
