// Package check has the result of one check, as --check prints it and /health shows it.
package check
