// Command dist writes the files of a release, for make dist.
//
//	go run ./build/dist --out dist --registry registry.example/team
//
// For amd64 and arm64 each it writes an archive, a .deb, an .rpm and an SBOM. For both together it
// writes the container image, the manifests with that image's digest, and SHA256SUMS.
//
// The same commit and version of Go give the same bytes: every time in every file is the commit's,
// and nothing names the machine or the user. nfpm and kustomize are pinned in build/tools/go.mod.
package main
