package kubeadm

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"twok/build/image"
	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

// The releases, as directories of the shared one. Each has bin and images.
const (
	formerRelease  = "former"
	currentRelease = "current"
)

func TestMain(m *testing.M) { os.Exit(network.RunTests(m, fleet.Enabled(), buildShared)) }

// sharedDir is what each node has as /run/shared.
func sharedDir() (string, error) { return lab.CacheDir("kubeadm") }

func command(ctx context.Context, argv ...string) (string, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", strings.Join(argv, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}

// buildShared fills the shared directory with programs and images.
func buildShared(ctx context.Context) error {
	dir, dirErr := sharedDir()
	containerd, runtimeErr := lab.Containerd(ctx, os.Stderr)
	current, currentErr := lab.Kubeadm(ctx, os.Stderr)
	tools, toolsErr := lab.Keepalived(ctx, os.Stderr)
	_, releasedErr := lab.ReleasedPackage(ctx, lastTwok)
	helm, helmErr := lab.Helm(ctx, os.Stderr)
	err := errors.Join(helmErr, dirErr, toolsErr, runtimeErr, currentErr, releasedErr,
		lab.OnPath(ctx, os.Stderr, "nft", "ip"))
	if err != nil {
		return err
	}
	unlock, err := lab.Lock(ctx, dir+".lock", func() {}) // two parts of the step run at a time
	if err != nil {
		return err
	}
	defer unlock()
	nft, err := withLibraries(ctx, "nft")
	if err != nil {
		return err
	}
	probe := filepath.Join(dir, "probe")
	for _, argv := range [][]string{
		{"mkdir", "-p", dir + "/runtime", dir + "/tools"},
		{"cp", "-au", filepath.Dir(tools) + "/root/.", dir + "/tools"},
		{"cp", "-au", filepath.Dir(containerd) + "/root/.", dir + "/runtime"},
		{"cp", "-u", helm, dir},
		{"env", "CGO_ENABLED=0", "go", "build", "-o", probe, "./probe"},
	} {
		if _, err := command(ctx, argv...); err != nil {
			return err
		}
	}
	if withDatabase {
		if err := buildDatabase(ctx, filepath.Join(dir, "database")); err != nil {
			return err
		}
	}
	if err := buildRelease(ctx, filepath.Join(dir, currentRelease), current, "3.7", probe, nft); err != nil {
		return err
	}
	// Only one test upgrades Kubernetes, and a release takes a quarter of an hour to build.
	flag.Parse()
	selected, _, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	if upgrades, err := regexp.MatchString(selected, "TestKubeadmCommands"); !upgrades {
		return err
	}
	former, err := lab.FormerKubeadm(ctx, os.Stderr)
	if err != nil {
		return err
	}
	return buildRelease(ctx, filepath.Join(dir, formerRelease), former, "3.6", probe, nft)
}

// buildRelease writes the images that a kubeadm asks for, with the pinned etcd of its line.
func buildRelease(ctx context.Context, dir, kubeadm, etcdLine, probe string, nft map[string]string) error {
	etcd, err := lab.Etcd(ctx, etcdLine, os.Stderr)
	if err != nil {
		return err
	}
	version, err := command(ctx, kubeadm, "version", "-o", "short")
	if err != nil {
		return err
	}
	names, err := command(ctx, kubeadm, "config", "images", "list",
		"--kubernetes-version", version, "--image-repository", "localhost")
	if err != nil {
		return err
	}
	etcdctl, ctlErr := lab.Etcdctl(ctx, "3.7", os.Stderr)
	etcdutl, utlErr := lab.Etcdutl(ctx, etcdLine, os.Stderr)
	if err := errors.Join(ctlErr, utlErr); err != nil {
		return err
	}
	stamp := filepath.Join(dir, "built-from")
	source := strings.Join([]string{kubeadm, etcd.Etcd, etcdctl, etcdutl, names}, "\n")
	built, _ := os.ReadFile(stamp) // without it everything is built
	bin := filepath.Dir(kubeadm)
	if string(built) != source {
		if _, err := command(ctx, "sh", "-ec", `rm -rf "$0"; mkdir -p "$0/bin" "$0/images"
			cd "$1"; cp kubeadm kubelet kubectl "$0/bin"`, dir, bin); err != nil {
			return err
		}
	}
	for name := range strings.FieldsSeq(names + " localhost/probe:1") {
		program, _, _ := strings.Cut(path.Base(name), ":")
		files := map[string]string{"/bin/etcd": etcd.Etcd, "/bin/etcdctl": etcdctl, "/bin/etcdutl": etcdutl}
		switch {
		case program == "pause" || program == "probe":
			files = map[string]string{"/bin/" + program: probe, "/pause": probe}
		case program == "coredns":
			files = map[string]string{"/bin/coredns": probe}
			files["/coredns"], err = lab.CoreDNS(ctx, os.Stderr)
		case string(built) == source:
			continue
		case program != "etcd":
			files, err = withLibraries(ctx, filepath.Join(bin, program))
		}
		if err != nil {
			return err
		}
		if program == "kube-proxy" {
			maps.Copy(files, nft)
			// Without it nft lists "6" for "tcp", and a restarted kube-proxy deletes its own rules.
			files["/etc/protocols"] = "/etc/protocols"
			files["/usr/local/bin/kube-proxy"] = files["/bin/kube-proxy"] // as its DaemonSet calls it
			delete(files, "/bin/kube-proxy")
		}
		err := image.Write(filepath.Join(dir, "images", program+".tar"), image.Image{Name: name,
			Command: []string{"/bin/" + program},
			Files:   map[string]map[string]string{runtime.GOARCH: files}})
		if err != nil {
			return err
		}
	}
	return os.WriteFile(stamp, []byte(source), 0o644)
}

var libraryLine = regexp.MustCompile(`(?m)^\s*(\S+) => (/\S+) \(0x`)

// withLibraries returns the files of an image with a program, as in image.Image.
func withLibraries(ctx context.Context, program string) (map[string]string, error) {
	file, err := exec.LookPath(program)
	if err != nil {
		return nil, err
	}
	// lab.OnPath gives a script, beside the packages that it has unpacked.
	root := filepath.Join(filepath.Dir(file), "root")
	unpacked, _ := filepath.Glob(root + "/usr/*bin/" + path.Base(program)) // the pattern is valid
	if len(unpacked) > 0 {
		file = unpacked[0]
	}
	files, err := librariesOf(ctx, root, file)
	if err != nil {
		return nil, err
	}
	files["/bin/"+path.Base(program)] = file
	return files, nil
}

// librariesOf finds those of a program among the packages that are unpacked in root, or on this machine.
func librariesOf(ctx context.Context, root, file string) (map[string]string, error) {
	loader, err := lab.Loader(file)
	if loader == "" || err != nil { // ldd fails on a static program
		return map[string]string{}, err
	}
	out, err := command(ctx, "sh", "-ec",
		`LD_LIBRARY_PATH=$(echo "$0"/usr/lib/*-linux-* "$0"/lib/*-linux-* | tr ' ' :) ldd "$1"`, root, file)
	files := map[string]string{loader: loader}
	for _, m := range libraryLine.FindAllStringSubmatch(out, -1) {
		files["/usr/lib/"+path.Base(m[1])] = m[2]
	}
	return files, err
}
