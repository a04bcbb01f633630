// Package docs keeps the documents true. Its tests follow the links, and compare the demo's output,
// the shipped units and the generated parts of docs/ with the program. The steps to install run in
// testing/e2e/machines. go test ./testing/repo/docs -update writes the generated parts anew.
package docs
