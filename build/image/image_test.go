package image

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"twok/testing/lab"
)

// unpack puts the files of a tar below dir.
func unpack(t *testing.T, r io.Reader, dir string) (names []string) {
	t.Helper()
	for tr := tar.NewReader(r); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return names
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			if err := os.MkdirAll(path, 0o755); err != nil {
				t.Fatal(err)
			}
			continue
		}
		names = append(names, h.Name)
		data, err := io.ReadAll(tr)
		if err == nil {
			err = os.MkdirAll(filepath.Dir(path), 0o755)
		}
		if err == nil {
			err = os.WriteFile(path, data, os.FileMode(h.Mode))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// images are those in an archive, by architecture. An archive of buildah holds one.
func images(t *testing.T, file string) map[string]v1.Image {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	dir := t.TempDir()
	unpack(t, f, dir)
	index, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]v1.Image{}
	var walk func(v1.ImageIndex)
	walk = func(i v1.ImageIndex) {
		if err := validate.Index(i); err != nil {
			t.Fatal(err)
		}
		m, err := i.IndexManifest()
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range m.Manifests {
			if d.MediaType.IsIndex() {
				below, err := i.ImageIndex(d.Digest)
				if err != nil {
					t.Fatal(err)
				}
				walk(below)
				continue
			}
			one, err := i.Image(d.Digest)
			if err != nil {
				t.Fatal(err)
			}
			c, err := one.ConfigFile()
			if err != nil {
				t.Fatal(err)
			}
			all[c.Architecture] = one
		}
	}
	walk(index)
	return all
}

// files unpacks an image and returns what it holds.
func files(t *testing.T, img v1.Image, dir string) (names []string) {
	t.Helper()
	layers, err := img.Layers()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range layers {
		r, err := l.Uncompressed()
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, unpack(t, r, dir)...)
	}
	return names
}

func twok(t *testing.T) Image {
	program := lab.Twok(t)
	return Image{
		Name: "localhost/twok:dev", Command: []string{"/bin/twok"}, User: "65532:65532", Created: time.Unix(1_700_000_000, 0),
		Files:  map[string]map[string]string{runtime.GOARCH: {"/bin/twok": program}, "other": {"/below/it/twok": "doc.go"}},
		Labels: map[string]string{"a": "b"},
	}
}

// TestImageRuns: an archive holds one image for each architecture with nothing but the program,
// which runs there as user 65532, and the same programs give the same bytes.
func TestImageRuns(t *testing.T) {
	img := twok(t)
	archive := filepath.Join(t.TempDir(), "a.tar")
	again := filepath.Join(t.TempDir(), "b.tar")
	for _, file := range []string{archive, again} {
		if err := Write(file, img); err != nil {
			t.Fatal(err)
		}
	}
	a, err := os.ReadFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(again)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(a, b) {
		t.Error("the same programs gave other bytes")
	}
	if left, err := filepath.Glob(archive + ".tmp-*"); err != nil || len(left) > 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}
	all := images(t, archive)
	if len(all) != 2 {
		t.Fatalf("%d images", len(all))
	}
	if names := files(t, all["other"], t.TempDir()); !slices.Equal(names, []string{"below/it/twok"}) {
		t.Errorf("the other image holds %q", names)
	}
	root := t.TempDir()
	if names := files(t, all[runtime.GOARCH], root); !slices.Equal(names, []string{"bin/twok"}) {
		t.Fatalf("the image holds %q", names)
	}
	c, err := all[runtime.GOARCH].ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if c.Config.User != "65532:65532" || !slices.Equal(c.Config.Entrypoint, img.Command) || c.Config.Labels["a"] != "b" {
		t.Errorf("%+v", c.Config)
	}
	// A user namespace lets any user change the root; inside, this user is 65532.
	cmd := exec.Command(c.Config.Entrypoint[0], "version", "--json")
	cmd.Env, cmd.Dir = c.Config.Env, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot: root, Cloneflags: syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 65532, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 65532, HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("twok in its image: %v: %s", err, out)
	}
	var said struct{ Arch string }
	if err := json.Unmarshal(out, &said); err != nil || said.Arch != runtime.GOARCH {
		t.Errorf("twok version in its image: %v: %s", err, out)
	}
}

// TestImageErrors name the image and leave the archive that was there.
func TestImageErrors(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.tar")
	if err := os.WriteFile(file, []byte("before"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"relative", "/not/../clean", "/missing"} {
		img := Image{Name: "x:1", Files: map[string]map[string]string{"amd64": {name: filepath.Join(t.TempDir(), "none")}}}
		if err := Write(file, img); err == nil || !strings.Contains(err.Error(), "x:1") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if b, err := os.ReadFile(file); err != nil || string(b) != "before" {
		t.Errorf("%q, %v", b, err)
	}
}

// TestContainerfile: buildah makes an image of the same contents from it.
func TestContainerfile(t *testing.T) {
	if testing.Short() {
		t.Skip("needs buildah, from a Debian package")
	}
	if os.Getuid() != 0 {
		lab.Missing(t, "run this test as root: buildah needs root, or subordinate user IDs")
	}
	if err := lab.OnPath(t.Context(), os.Stderr, "buildah"); err != nil {
		t.Fatal(err)
	}
	root, err := lab.Root()
	if err != nil {
		t.Fatal(err)
	}
	img := twok(t)
	own := filepath.Join(t.TempDir(), "own.tar")
	if err := Write(own, img); err != nil {
		t.Fatal(err)
	}
	// The programs are where make image leaves them.
	dir := t.TempDir()
	data, err := os.ReadFile(img.Files[runtime.GOARCH]["/bin/twok"])
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "bin", "image", runtime.GOARCH, "twok")
	if err := os.MkdirAll(filepath.Dir(program), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(program, data, 0o755); err != nil {
		t.Fatal(err)
	}
	policy := filepath.Join(dir, "policy.json")
	if err := os.WriteFile(policy, []byte(`{"default":[{"type":"insecureAcceptAnything"}]}`), 0o644); err != nil {
		t.Fatal(err)
	}
	theirs := filepath.Join(dir, "theirs.tar")
	buildah := func(args ...string) {
		t.Helper()
		store := []string{"--root", filepath.Join(dir, "store"), "--runroot", filepath.Join(dir, "run"), "--storage-driver", "vfs"}
		if out, err := exec.Command("buildah", append(store, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("buildah %s: %v: %s", strings.Join(args, " "), err, out)
		}
	}
	buildah("bud", "--signature-policy", policy, "--build-arg", "TARGETARCH="+runtime.GOARCH, "-t", "twok:x", "-f", filepath.Join(root, "Containerfile"), dir)
	buildah("push", "--signature-policy", policy, "twok:x", "oci-archive:"+theirs)

	type contents struct {
		files []string
		conf  v1.Config
	}
	inspect := func(file string) (c contents) {
		one := images(t, file)[runtime.GOARCH]
		conf, err := one.ConfigFile()
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		c.files, c.conf = files(t, one, dir), conf.Config
		c.conf.Labels = nil // buildah adds its version
		for _, name := range c.files {
			got, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil || !bytes.Equal(got, data) {
				t.Errorf("%s: %s is another file, %v", file, name, err)
			}
		}
		return c
	}
	if a, b := inspect(own), inspect(theirs); !reflect.DeepEqual(a, b) {
		t.Errorf("ours:    %+v\nbuildah: %+v", a, b)
	}
}
