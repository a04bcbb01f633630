// Package clock waits for a time, or until a context ends.
package clock
