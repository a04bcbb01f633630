package image

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Image is what an image holds and how it runs.
type Image struct {
	Name    string                       // with the tag, as a pod names the image
	Files   map[string]map[string]string // by architecture (amd64): path in the image, program here
	Command []string                     // the entrypoint
	User    string                       // UID:GID; empty: root
	Path    string                       // the variable PATH; empty: /bin
	Labels  map[string]string
	Created time.Time // of the image and all that is in it
}

// Write makes the archive at file. A file that is there is replaced as a whole, or not at all.
func Write(file string, img Image) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("write the image %s to %s: %w", img.Name, file, err)
		}
	}()
	all := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, arch := range slices.Sorted(maps.Keys(img.Files)) {
		one, err := img.build(arch)
		if err != nil {
			return err
		}
		all = mutate.AppendManifests(all, mutate.IndexAddendum{
			Add: one, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}
	// The archive's own index names the image: containerd and docker read the first annotation,
	// podman and skopeo the second.
	top := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	top = mutate.AppendManifests(top, mutate.IndexAddendum{
		Add: all, Descriptor: v1.Descriptor{Annotations: map[string]string{
			"io.containerd.image.name": img.Name, "org.opencontainers.image.ref.name": img.Name,
		}},
	})
	dir, err := os.MkdirTemp(filepath.Dir(file), filepath.Base(file)+".tmp-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if _, err := layout.Write(dir, top); err != nil {
		return err
	}
	archive := filepath.Join(dir, "archive")
	if err := pack(archive, dir, img.Created); err != nil {
		return err
	}
	return os.Rename(archive, file)
}

// Digest is the digest by which a pod names the image in an archive: that of the index of all
// architectures.
func Digest(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	for r := tar.NewReader(f); ; {
		h, err := r.Next()
		if err != nil {
			return "", fmt.Errorf("find index.json in %s: %w", file, err)
		}
		if h.Name != "index.json" {
			continue
		}
		top, err := v1.ParseIndexManifest(r)
		if err != nil {
			return "", fmt.Errorf("index.json of %s: %w", file, err)
		}
		if len(top.Manifests) != 1 {
			return "", fmt.Errorf("%s holds %d images, not one", file, len(top.Manifests))
		}
		return top.Manifests[0].Digest.String(), nil
	}
}

// build makes the image of one architecture.
func (img Image) build(arch string) (v1.Image, error) {
	text, err := img.layer(arch)
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(text)), nil
	}, tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(gzip.DefaultCompression),
		tarball.WithCompressedCaching) // else the layer is compressed anew each time that it is read
	if err != nil {
		return nil, err
	}
	base := mutate.MediaType(empty.Image, types.OCIManifestSchema1)
	base = mutate.ConfigMediaType(base, types.OCIConfigJSON)
	created := v1.Time{Time: img.Created.UTC()}
	base, err = mutate.ConfigFile(base, &v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: created, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{User: img.User, Entrypoint: img.Command,
			Labels: img.Labels, Env: []string{"PATH=" + cmp.Or(img.Path, "/bin")}},
	})
	if err != nil {
		return nil, err
	}
	return mutate.Append(base, mutate.Addendum{
		Layer: layer, History: v1.History{Created: created, CreatedBy: "twok/build/image"},
	})
}

// layer is the file system of one architecture, as a tar.
func (img Image) layer(arch string) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	made := map[string]bool{"/": true}
	for _, name := range slices.Sorted(maps.Keys(img.Files[arch])) {
		if !path.IsAbs(name) || path.Clean(name) != name {
			return nil, fmt.Errorf("%q is not a clean absolute path", name)
		}
		var above []string
		for dir := path.Dir(name); !made[dir]; dir = path.Dir(dir) {
			above, made[dir] = append(above, dir), true
		}
		for _, dir := range slices.Backward(above) {
			h := &tar.Header{Typeflag: tar.TypeDir, Name: dir[1:] + "/", Mode: 0o755, ModTime: img.Created}
			if err := w.WriteHeader(h); err != nil {
				return nil, err
			}
		}
		data, err := os.ReadFile(img.Files[arch][name])
		if err != nil {
			return nil, err
		}
		if err := put(w, name[1:], 0o755, data, img.Created); err != nil {
			return nil, err
		}
	}
	return out.Bytes(), w.Close()
}

// pack writes a tar of all files below dir to file. It leaves out file itself.
func pack(file, dir string, created time.Time) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close()
	w := tar.NewWriter(f)
	err = filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error { // in lexical order
		if err != nil || d.IsDir() || p == file {
			return err
		}
		name, err := filepath.Rel(dir, p)
		if err != nil {
			return err
		}
		data, err := os.ReadFile(p)
		if err != nil {
			return err
		}
		return put(w, filepath.ToSlash(name), 0o644, data, created)
	})
	if err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return f.Close()
}

func put(w *tar.Writer, name string, mode int64, data []byte, created time.Time) error {
	h := &tar.Header{Name: name, Mode: mode, Size: int64(len(data)), ModTime: created}
	if err := w.WriteHeader(h); err != nil {
		return err
	}
	_, err := w.Write(data)
	return err
}
