package fleet

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"twok/internal/release"
	"twok/testing/lab"
	"twok/testing/lab/network"
)

// ArbiterHost is the name that the manual gives to the arbiter's machine.
const ArbiterHost = "arbiter.example"

var dist = os.Getenv("TWOK_DIST")

// Enabled says whether there is a package to test.
func Enabled() bool { return dist != "" }

// Want skips a test unless there is a package.
func Want(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("this needs the package in TWOK_DIST: make steps lists the steps that build it")
	}
}

// Fleet is a network for machines. It ends with the test.
type Fleet struct {
	*network.Network
	t     testing.TB
	sites []string
}

// New makes the network. Its last site is the arbiter's.
func New(t testing.TB, cfg network.Config) *Fleet {
	t.Helper()
	n, err := network.New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return &Fleet{Network: n, t: t, sites: cfg.Sites}
}

// HostsFile names the last site [ArbiterHost], and each other one SITE.example.
func (f *Fleet) HostsFile() []byte {
	text := []byte("127.0.0.1 localhost\n")
	last := len(f.sites) - 1
	for _, site := range f.sites[:last] {
		text = fmt.Appendf(text, "%s %s.example\n", f.Host(site), site)
	}
	return fmt.Appendf(text, "%s %s\n", f.Host(f.sites[last]), ArbiterHost)
}

// Boot starts the machine of a site, and equips it.
func (f *Fleet) Boot(site string, hardware lab.Hardware) *lab.Machine {
	f.t.Helper()
	m := hardware.StartMachine(f.t, f.Place(), site)
	f.Equip(m.Shell)
	return m
}

// Equip gives a machine the names of the sites, and puts the package into root's home.
func (f *Fleet) Equip(m *lab.Shell) {
	f.t.Helper()
	m.Put("/etc/hosts", f.HostsFile(), 0o644)
	deb := fmt.Sprintf("twok_%s_%s.deb", release.Version, runtime.GOARCH)
	m.Copy("/root/"+deb, filepath.Join(dist, deb), 0o644)
}

// InstallPackage includes the package's documents, which slim systems leave out.
func InstallPackage(m *lab.Shell) {
	m.Run("dpkg --force-unsafe-io --path-include '*' --install twok_*.deb")
}

// InstallArbiter starts the arbiter's service, and returns its join token.
func InstallArbiter(m *lab.Shell, host string) string {
	words := strings.Fields(m.Run("twok service install arbiter --host " + host + " --join-token-for my-pair"))
	return words[len(words)-1]
}
