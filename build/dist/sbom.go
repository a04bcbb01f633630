package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"os"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"

	"twok/internal/release"
)

// sbom lists in CycloneDX the modules that the linker put into the program, and Go's own library.
func (d dist) sbom(arch string) error {
	data, err := os.ReadFile(d.program(arch))
	if err != nil {
		return err
	}
	info, err := buildinfo.Read(bytes.NewReader(data))
	if err != nil {
		return fmt.Errorf("the modules of twok for %s: %w", arch, err)
	}
	parts := []cdx.Component{library("stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		parts = append(parts, library(m.Path, m.Version))
	}
	var refs []string
	for _, p := range parts {
		refs = append(refs, p.BOMRef)
	}
	bom := cdx.NewBOM()
	bom.Components = &parts
	bom.Dependencies = &[]cdx.Dependency{{Ref: "twok", Dependencies: &refs}}
	bom.Metadata = &cdx.Metadata{Timestamp: d.Time.Format(time.RFC3339), Component: &cdx.Component{
		BOMRef: "twok", Type: cdx.ComponentTypeApplication, Name: "twok", Version: release.Version,
		Licenses: &cdx.Licenses{{License: &cdx.License{ID: "Apache-2.0"}}},
		Hashes: &[]cdx.Hash{
			{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(data))}},
	}}
	var text bytes.Buffer
	encoder := cdx.NewBOMEncoder(&text, cdx.BOMFileFormatJSON).SetPretty(true)
	if err := encoder.EncodeVersion(bom, cdx.SpecVersion1_6); err != nil {
		return err
	}
	return os.WriteFile(d.file("linux_"+arch+".cdx.json"), text.Bytes(), 0o644)
}

func library(module, version string) cdx.Component {
	url := "pkg:golang/" + module + "@" + strings.ReplaceAll(version, "+", "%2B")
	return cdx.Component{BOMRef: url, PackageURL: url, Type: cdx.ComponentTypeLibrary,
		Name: module, Version: version}
}
