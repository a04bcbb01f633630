package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Programs that the machine lacks are unpacked from Debian packages and found by name from then on.
func TestOnPath(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-full runs this")
	}
	if _, err := os.Stat("/usr/bin/apt-get"); err != nil {
		Missing(t, "run this test on Debian, or on a system derived from it")
	}
	// A PATH without them, and with everything that unpacking needs.
	bin := t.TempDir()
	for _, dir := range []string{"/usr/bin", "/usr/sbin", "/bin", "/sbin"} {
		files, err := os.ReadDir(dir)
		if err != nil {
			continue
		}
		for _, f := range files {
			if n := f.Name(); n != "nft" && n != "ip" && n != "strace" {
				_ = os.Symlink(filepath.Join(dir, n), filepath.Join(bin, n)) // the first one counts
			}
		}
	}
	t.Setenv("PATH", bin)
	if err := OnPath(t.Context(), os.Stderr, "nft", "ip", "strace"); err != nil {
		t.Fatal(err)
	}
	for name, ask := range map[string]string{"nft": "-v", "ip": "-V", "strace": "-V"} {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command(name, ask).CombinedOutput()
		if err != nil || !strings.Contains(path, "twok") {
			t.Errorf("%s: %s: %v %s", name, path, err, out)
		}
		t.Logf("%s: %s", path, out)
	}
	if err := OnPath(t.Context(), os.Stderr, "no-such-tool"); err == nil {
		t.Error("a tool that nobody knows")
	}
}
