// Package program compiles twok as it is released: static, stripped, and marked with its commit.
//
//	src, err := program.Describe(ctx) // of the checkout in the working directory
//	err = src.Build(ctx, "arm64", "bin/image/arm64/twok")
//
// The bytes depend on the commit and on the version of Go. They do not depend on the checkout's
// path, tags or remote, on the user, or on the clock.
package program
