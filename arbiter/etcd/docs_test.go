package etcd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

// The commands of docs/arbiters/etcd.md give the user what it needs and no more.
func TestDocumentedRole(t *testing.T) {
	lab.Long(t)
	text, err := os.ReadFile("../../docs/arbiters/etcd.md")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(text), "```sh\n")
	block, _, ok := strings.Cut(block, "```")
	if !ok {
		t.Fatal("docs/arbiters/etcd.md has lost its commands")
	}
	ctl, err := lab.Etcdctl(t.Context(), "3.7", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	node := start(t, "3.7", 1)[0]
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", block)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(ctl)+":"+os.Getenv("PATH"),
		"ETCDCTL_ENDPOINTS="+node.ClientURL)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", block, err, out)
	}
	written, err := os.ReadFile(filepath.Join(cmd.Dir, "password"))
	if err != nil {
		t.Fatal(err)
	}
	password := strings.TrimSpace(string(written))
	enableAuth(t, node)
	at := func(key string) *Register {
		login := loginAs("twok-one", password)
		return open(t, Config{Endpoints: endpoints(node), Key: key, Login: login})
	}
	for key, want := range map[string]error{
		"pairs/one/record": nil, "pairs/one/record.probe.8e9e05c52164694d": nil,
		"pairs/one": arbiter.ErrForbidden, "pairs/onemore/record": arbiter.ErrForbidden, "none": arbiter.ErrForbidden,
	} {
		r := at(key)
		_, v, err := r.Read(t.Context())
		if arbiter.Class(err) != want {
			t.Errorf("%s: read: %v", key, err)
		}
		if err := r.CompareAndSwap(t.Context(), v, []byte("x")); arbiter.Class(err) != want {
			t.Errorf("%s: swap: %v", key, err)
		}
	}
}
