package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"twok/build/program"
	"twok/internal/release"
	"twok/testing/lab"
)

// sh runs commands in the directory that make dist wrote, and returns what they print. There $V is
// the version, $ARCH this machine's architecture, $T an empty directory and $ROOT the checkout.
func sh(t *testing.T, commands string, env ...string) string {
	t.Helper()
	if os.Getenv("TWOK_DIST") == "" {
		t.Skip("make check STEP=test-packages runs this")
	}
	root, err := lab.Root()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", commands)
	cmd.Dir = os.Getenv("TWOK_DIST")
	cmd.Env = append(append(os.Environ(), env...),
		"V="+release.Version, "ARCH="+runtime.GOARCH, "T="+t.TempDir(), "ROOT="+root)
	out, err := program.Output(cmd)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func has(t *testing.T, what, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%s lacks %q:\n%.3000s", what, want, text)
		}
	}
}

func need(t *testing.T, programs ...string) {
	t.Helper()
	sh(t, "true")
	if err := lab.OnPath(t.Context(), os.Stderr, programs...); err != nil {
		t.Fatal(err)
	}
}

// A clone at another path, with a tag, another umask and another time zone, gives the same release.
func TestSameBytes(t *testing.T) {
	if sh(t, `git -C "$ROOT" status --porcelain`) != "" {
		t.Fatal("commit the changes first: this test builds a clone of the commit")
	}
	want := sh(t, "sha256sum --check --quiet SHA256SUMS; cat SHA256SUMS")
	got := sh(t, `umask 077; git clone -q "$ROOT" "$T/other name"; cd "$T/other name"; git tag -f v9.9.9
		TZ=Asia/Tokyo make -s dist >/dev/null; cat dist/SHA256SUMS`)
	if !strings.HasSuffix(got, want) {
		t.Errorf("the first time:\n%s\nthe second time:\n%s", want, got)
	}
}

func TestMakeInstall(t *testing.T) {
	out := sh(t, `git clone -q "$ROOT" "$T/fork"; cd "$T/fork"
		git remote set-url origin https://forge.example/anybody/anything.git
		make -s install PREFIX="$T/p"; "$T/p/bin/twok" version
		make -s install PREFIX=/opt/twok DESTDIR="$T/stage"; cd "$T/stage"; grep -r ^ExecStart opt/twok/lib`)
	has(t, "make install", out, "twok "+release.Version+", commit ", "ExecStart=/opt/twok/bin/twok agent")
}

func TestContents(t *testing.T) {
	need(t, "rpm")
	for arch, rpmArch := range map[string]string{"amd64": "x86_64", "arm64": "aarch64"} {
		rpm := "rpm --dbpath $T -qp twok-$V-1." + rpmArch + ".rpm"
		for _, list := range []string{
			"tar -tzf twok_${V}_linux_" + arch + ".tar.gz", "dpkg -c twok_${V}_" + arch + ".deb", rpm + " --list",
		} {
			files := sh(t, list)
			has(t, list, files, "/bin/twok\n", "/man/man1/twok.1", "/bash-completion/completions/twok\n",
				"/_twok\n", "/twok.fish\n", "/lib/systemd/system/twok-agent.service\n",
				"/twok-etcd.service\n", "/twok-arbiter.service\n", "/doc/twok/docs/operations.md\n")
			if outside := regexp.MustCompile(`(?m)(^|\.)/(etc|var)/.*`).FindString(files); outside != "" {
				t.Errorf("%s: removal would delete %s", list, outside)
			}
		}
		has(t, "the rpm", sh(t, rpm+" --queryformat '%{VERSION} %{ARCH}'"), release.Version+" "+rpmArch)

		// The archive and the .deb hold the program that the SBOM describes.
		sums := sh(t, `tar -C $T --strip-components=1 -xzf twok_${V}_linux_$A.tar.gz; dpkg -x twok_${V}_$A.deb $T
			cmp $T/bin/twok $T/usr/bin/twok; sha256sum <$T/bin/twok; go version -m $T/bin/twok`, "A="+arch)
		has(t, "the program", sums, "GOARCH="+arch)
		sbom := sh(t, "cat twok_${V}_linux_"+arch+".cdx.json")
		has(t, "the SBOM", sbom, sums[:64], "pkg:golang/stdlib@", "pkg:golang/go.etcd.io/bbolt@v")
		if got, want := strings.Count(sbom, `"purl"`), strings.Count(sums, "\tdep\t")+1; got != want {
			t.Errorf("the SBOM has %d libraries, the program %d", got, want)
		}
	}
}

// The manifests name the image by the digest of the index that holds both architectures.
func TestManifests(t *testing.T) {
	names := strings.Fields(sh(t, `grep -rhoE 'localhost/twok[:@][^" ]*' manifests | sort -u`))
	if len(names) != 1 {
		t.Fatalf("the manifests name %q", names)
	}
	digest := strings.TrimPrefix(names[0], "localhost/twok:"+release.Version+"@sha256:")
	blob := "tar -xOf twok_${V}_image.tar blobs/sha256/" + digest
	has(t, "the index", sh(t, blob+" | sha256sum"), digest)
	var index struct {
		Manifests []struct{ Platform struct{ Architecture string } }
	}
	if err := json.Unmarshal([]byte(sh(t, blob)), &index); err != nil || len(index.Manifests) != 2 {
		t.Errorf("%+v, %v", index, err)
	}
	has(t, "the manifests with the image", sh(t, "grep -rl "+digest+" manifests"),
		"arbiter-http.yaml", "arbiter-server.yaml", "operator.yaml", "control-plane/talos.yaml",
		"proxy/twok-proxy.yaml", "leader-sidecar/pod.yaml")
	has(t, "arbiter-s3.yaml", sh(t, "cat manifests/arbiter-s3.yaml"), "kind: StatefulSet", "s3://")
}

// Each shell completes a command and a flag with the scripts of the archive.
func TestCompletionInShells(t *testing.T) {
	need(t, "zsh", "fish")
	zsh, err := exec.LookPath("zsh")
	if err != nil {
		t.Fatal(err)
	}
	const unpack = `tar -C $T --strip-components=1 -xzf twok_${V}_linux_$ARCH.tar.gz
		cd $T; export PATH=$T/bin:$PATH HOME=$T TERM=xterm
		keys() { printf '%s\ntwok vers\t--js\t\nexit\n' "$2" | timeout 60 script -qc "$1" /dev/null; }
		`
	has(t, "bash", sh(t, unpack+`keys 'bash --norc' '. share/bash-completion/completions/twok'`),
		`"version": "`+release.Version)
	// A zsh that is unpacked and not installed must be configured with the paths of its own parts.
	has(t, "zsh", sh(t, unpack+`keys 'zsh -f' 'module_path+=($Z/usr/lib/*/zsh/*(N)); zmodload zsh/zle
		fpath+=($T/share/zsh/site-functions $Z/usr/share/zsh/functions/**/(N)); autoload compinit; compinit -u'`,
		"Z="+filepath.Join(filepath.Dir(zsh), "root")), `"version": "`+release.Version)
	has(t, "fish", sh(t, unpack+`fish -c 'source share/fish/vendor_completions.d/twok.fish
		complete -C "twok vers"; complete -C "twok version --js"; complete -C "twok wal inspect sha"'`),
		"version\tprint the version", "--json\t", "share/")
}
