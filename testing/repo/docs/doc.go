// Package docs keeps the documents true. Its tests run the commands of README.md on a real pair, as
// they are printed, follow the links, and compare the shipped units and the generated parts of
// docs/ with the program. go test ./testing/repo/docs -update writes those parts anew.
package docs
