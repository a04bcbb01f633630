package main

import (
	"bytes"
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const (
	manifestsDir = "deploy/kubernetes"
	placeholder  = "localhost/twok:dev"
)

// copied are the folders of static pods and patches, which no kustomization renders.
var copied = []string{"control-plane", "leader-sidecar", "proxy"}

// manifests renders each kustomization to one file, and copies the static pods and patches. The
// image's name is replaced as text, because kustomize does not find it in a policy or a patch.
func (d dist) manifests(ctx context.Context, image string) error {
	return eachFile(manifestsDir, func(name string, text []byte) (err error) {
		dir := path.Dir(name)
		switch {
		case path.Base(name) == "kustomization.yaml":
			if dir == "base" || bytes.Contains(text, []byte("\nkind: Component\n")) {
				return nil // parts of the others
			}
			name = dir + ".yaml"
			if text, err = tool(ctx, "kustomize", "build", path.Join(manifestsDir, dir)); err != nil {
				return err
			}
		case !slices.Contains(copied, strings.Split(name, "/")[0]):
			return nil
		}
		file := filepath.Join(d.out, "manifests", name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		return os.WriteFile(file, bytes.ReplaceAll(text, []byte(placeholder), []byte(image)), 0o644)
	})
}
