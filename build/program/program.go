package program

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"twok/build/image"
	"twok/internal/release"
)

// Summary says in one line what twok is.
const Summary = "keeps a two-member etcd cluster writable when one member fails"

// Source is the state of a checkout.
type Source struct {
	Commit   string    // empty: the files are not from git
	Time     time.Time // of the commit; 1970 without one
	Modified bool
}

// Describe asks git about the working directory.
func Describe(ctx context.Context) (Source, error) {
	if _, err := os.Stat(".git"); errors.Is(err, fs.ErrNotExist) {
		return Source{Time: time.Unix(0, 0).UTC()}, nil
	}
	head, err := Output(exec.CommandContext(ctx, "git", "log", "-1", "--no-show-signature",
		"--format=%H %ct"))
	if err != nil {
		return Source{}, err
	}
	commit, at, _ := strings.Cut(strings.TrimSpace(string(head)), " ")
	seconds, err := strconv.ParseInt(at, 10, 64)
	if err != nil {
		return Source{}, fmt.Errorf("the time of commit %s: %w", commit, err)
	}
	changes, err := Output(exec.CommandContext(ctx, "git", "status", "--porcelain"))
	return Source{commit, time.Unix(seconds, 0).UTC(), len(changes) > 0}, err
}

// Build compiles the program for Linux on one architecture.
func (s Source) Build(ctx context.Context, arch, out string) error {
	// Go's own mark of the commit is left out, because it changes with the checkout's tags.
	marks := fmt.Sprintf("-X %[1]s.Commit=%[2]s -X %[1]s.Time=%[3]s -X %[1]s.Modified=%[4]t",
		"twok/internal/release", s.Commit, s.Time.Format(time.RFC3339), s.Modified)
	cmd := exec.CommandContext(ctx, "go", "build", "-buildvcs=false",
		"-tags=urfave_cli_no_docs,grpcnotrace", // as in the Makefile
		"-ldflags=-s -w "+marks, "-o", out, "./cmd/twok")
	cmd.Env = append(os.Environ(), "GOFLAGS=-trimpath", "GOWORK=off", "CGO_ENABLED=0",
		"GOOS=linux", "GOARCH="+arch, "GOAMD64=v1", "GOARM64=v8.0")
	if _, err := Output(cmd); err != nil {
		return fmt.Errorf("build twok for %s: %w", arch, err)
	}
	return nil
}

// Image is twok's container image. programs are the paths of Build's results, by architecture.
func (s Source) Image(name string, programs map[string]string) image.Image {
	img := image.Image{
		Name: name, Command: []string{"/bin/twok"}, User: "65532:65532", Created: s.Time,
		Files: map[string]map[string]string{},
		Labels: map[string]string{
			"org.opencontainers.image.title":       "twok",
			"org.opencontainers.image.description": Summary,
			"org.opencontainers.image.licenses":    "Apache-2.0",
			"org.opencontainers.image.version":     release.Version,
			"org.opencontainers.image.revision":    s.Commit,
		},
	}
	for arch, path := range programs {
		img.Files[arch] = map[string]string{"/bin/twok": path}
	}
	return img
}

// Output runs a command and returns what it prints. An error includes the command's own words.
func Output(cmd *exec.Cmd) ([]byte, error) {
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", cmd, err, strings.TrimSpace(said.String()))
	}
	return out, nil
}
