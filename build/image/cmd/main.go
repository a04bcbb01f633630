package main

import (
	"context"
	"debug/buildinfo"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	"twok/build/image"
)

func main() {
	name := flag.String("name", "localhost/twok:dev",
		"the image's `NAME:TAG`, as the manifests call it")
	out := flag.String("out", "bin/twok-image.tar", "the archive to write")
	arches := flag.String("arch", "amd64,arm64", "processor architectures")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *name, *out, strings.Split(*arches, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, name, out string, arches []string) error {
	img := image.Image{
		Name: name, Command: []string{"/bin/twok"},
		User: "65532:65532", Files: map[string]map[string]string{},
	}
	for _, arch := range arches {
		program := filepath.Join(filepath.Dir(out), "image", arch, "twok")
		cmd := exec.CommandContext(ctx, "go", "build", "-trimpath",
			"-tags=urfave_cli_no_docs,grpcnotrace", // as in the Makefile
			"-ldflags=-s -w", "-o", program, "./cmd/twok")
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+arch)
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("build twok for %s: %w", arch, err)
		}
		img.Files[arch] = map[string]string{"/bin/twok": program}
		if err := describe(&img, program); err != nil {
			return err
		}
	}
	if err := image.Write(out, img); err != nil {
		return err
	}
	st, err := os.Stat(out)
	if err != nil {
		return err
	}
	fmt.Printf("%s: %s for %s, %.1f MB\n",
		out, name, strings.Join(arches, " and "), float64(st.Size())/1e6)
	return nil
}

// describe takes version, commit and time from what the Go linker wrote into the program.
func describe(img *image.Image, program string) error {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return err
	}
	img.Labels = map[string]string{
		"org.opencontainers.image.title": "twok",
		"org.opencontainers.image.description": "keeps a two-member etcd cluster writable " +
			"when one member goes away",
		"org.opencontainers.image.licenses": "Apache-2.0",
		"org.opencontainers.image.version":  info.Main.Version,
	}
	img.Created = time.Unix(0, 0)
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			img.Labels["org.opencontainers.image.revision"] = s.Value
		case "vcs.time":
			if img.Created, err = time.Parse(time.RFC3339, s.Value); err != nil {
				return fmt.Errorf("the commit's time in %s: %w", program, err)
			}
		}
	}
	return nil
}
