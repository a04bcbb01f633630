package kubeadm

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"twok/build/image"
	"twok/testing/lab"
)

// withDatabase is set by make check STEP=bench-database. The operator takes minutes to build.
var withDatabase = os.Getenv("TWOK_DATABASE") != ""

const operatorImage = "localhost/cloudnative-pg:1"

// buildDatabase writes the two images, the name of PostgreSQL's, and the operator's manifest. That
// differs from the released one only in where the image comes from.
func buildDatabase(ctx context.Context, dir string) error {
	manager, manifest, operatorErr := lab.CloudNativePG(ctx, os.Stderr)
	root, major, postgresErr := lab.PostgreSQL(ctx, os.Stderr)
	if err := errors.Join(operatorErr, postgresErr, os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	source := manager + "\n" + root
	if built, _ := os.ReadFile(dir + "/built-from"); string(built) == source { // without it all is built
		return nil
	}
	released, readErr := os.ReadFile(manifest)
	files, filesErr := postgresFiles(ctx, root, major)
	if err := errors.Join(readErr, filesErr); err != nil {
		return err
	}
	text := regexp.MustCompile(`(?m)\S+/cloudnative-pg/cloudnative-pg:[\d.]+$`).ReplaceAllString(string(released), operatorImage)
	text = strings.ReplaceAll(text, "imagePullPolicy: Always", "imagePullPolicy: IfNotPresent")
	postgresImage := "localhost/postgresql:" + major
	files["/etc/passwd"] = dir + "/passwd"
	err := errors.Join(
		os.WriteFile(dir+"/operator.yaml", []byte(text), 0o644),
		os.WriteFile(dir+"/image", []byte(postgresImage), 0o644),
		os.WriteFile(dir+"/passwd", []byte("postgres:x:26:26::/var/lib/postgresql:/bin/sh\n"), 0o644),
		image.Write(dir+"/postgresql.tar", image.Image{Name: postgresImage, Path: "/usr/lib/postgresql/" + major + "/bin:/bin",
			Files: map[string]map[string]string{runtime.GOARCH: files}}),
		image.Write(dir+"/operator.tar", image.Image{Name: operatorImage, Files: map[string]map[string]string{
			runtime.GOARCH: {"/manager": manager, "/operator/manager_" + runtime.GOARCH: manager}}}))
	if err != nil {
		return err
	}
	return os.WriteFile(dir+"/built-from", []byte(source), 0o644)
}

// postgresFiles leaves out the JIT compiler, which is larger than all the rest.
func postgresFiles(ctx context.Context, root, major string) (map[string]string, error) {
	files := map[string]string{}
	for _, zone := range []string{"UTC", "GMT", "Etc/UTC"} {
		files["/usr/share/zoneinfo/"+zone] = "/usr/share/zoneinfo/" + zone
	}
	add := func(file string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && !strings.Contains(file, "/bitcode/") && !strings.Contains(file, "/llvmjit") {
			files[strings.TrimPrefix(file, root)] = file
		}
		return err
	}
	err := errors.Join(filepath.WalkDir(root+"/usr/lib/postgresql", add), filepath.WalkDir(root+"/usr/share/postgresql", add))
	bin := root + "/usr/lib/postgresql/" + major + "/bin/"
	for _, program := range []string{bin + "postgres", bin + "psql", "/bin/sh", "/usr/bin/locale"} {
		libraries, librariesErr := librariesOf(ctx, root, program)
		maps.Copy(files, libraries)
		err = errors.Join(err, librariesErr)
	}
	files["/bin/sh"] = "/bin/sh"
	files["/bin/locale"] = "/usr/bin/locale"
	return files, err
}
