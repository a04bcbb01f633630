// Command steps runs a tier of the tests, for make gate, make nightly and make check-all. Without
// arguments it prints the list. Package steps has the contract.
package main
