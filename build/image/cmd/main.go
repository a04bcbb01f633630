package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"

	"twok/build/image"
	"twok/build/program"
)

func main() {
	name := flag.String("name", "localhost/twok:dev",
		"the image's `NAME:TAG`, as the manifests call it")
	out := flag.String("out", "bin/twok-image.tar", "the archive to write")
	arches := flag.String("arch", "amd64,arm64", "CPU architectures")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *name, *out, strings.Split(*arches, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, name, out string, arches []string) error {
	src, err := program.Describe(ctx)
	if err != nil {
		return err
	}
	programs := map[string]string{}
	for _, arch := range arches {
		programs[arch] = filepath.Join(filepath.Dir(out), "image", arch, "twok")
		if err := src.Build(ctx, arch, programs[arch]); err != nil {
			return err
		}
	}
	if err := image.Write(out, src.Image(name, programs)); err != nil {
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
