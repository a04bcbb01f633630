// Package stores is what internal/pair/probe says of real stores, right and wrong ones, how many pairs
// share one, and how each store copes with dead name servers, rate limits and other quirks. It has
// tests only.
package stores
