// Package release holds twok's version. The program, the packages and the image take it from here.
//
//	fmt.Println("twok", release.Version)
//
// To make a release, change [Version] and add a section with that number to CHANGELOG.md.
package release
