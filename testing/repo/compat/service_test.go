package compat

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"twok/internal/install/systemd"
	"twok/testing/lab"
)

var (
	installedFile = regexp.MustCompile(`/etc/[-\w/]+\.env|twok-\w+\.service`)
	namedFields   = regexp.MustCompile(`JSON object \{([^}]*)\}`)
)

// addInstaller takes in the files that an installer's help names, and those JSON fields of its help
// that one struct of the program declares.
func (s surface) addInstaller(command, help string, structs []jsonStruct) {
	for _, file := range installedFile.FindAllString(help, -1) {
		s.add("installs", command, file)
	}
	for _, m := range namedFields.FindAllStringSubmatch(help, -1) {
		fields := strings.Split(m[1], ", ")
		hasAll := func(declared jsonStruct) bool {
			return !slices.ContainsFunc(fields, func(f string) bool { _, ok := declared[f]; return !ok })
		}
		for _, field := range fields {
			if slices.ContainsFunc(structs, hasAll) {
				s.add("json-declared", command, "."+field)
			}
		}
	}
}

// storedDataDir has a blank, so that the installer has to quote it.
const storedDataDir = "/var/lib/etcd data"

// recordSettings stores the settings file that the installer of each service would write.
func recordSettings(t *testing.T, twok string, s surface, stored string) {
	if !s["command twok service install"] {
		return
	}
	for _, dir := range []string{"/etc/twok", "/etc/twok-arbiter"} {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("the installer would take settings from %s: record on another machine", dir)
		}
	}
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	data, ca, token, config := in("etcd data"), in("ca.crt"), in("token"), in("kubeconfig")
	check(t, os.Mkdir(data, 0o700))
	for _, file := range []string{ca, token, config} {
		fillFile(t, file, lab.NewCA("CA"))
	}
	etcd := []string{"--client-url", "http://127.0.0.1:2379", "--peer-url", "http://127.0.0.1:2380"}
	for name, flags := range map[string][]string{
		"agent": append([]string{"--data-dir", data, "--arbiter", "https://127.0.0.1:7379/my-pair",
			"--arbiter-ca-file", ca, "--arbiter-token-file", token, "--token-interval", "2m"}, etcd...),
		"leader":    append([]string{"--weight", "7", "--run-as", "root"}, etcd...),
		"proxy":     {"--servers", "127.0.0.1:6443,127.0.0.1:6444", "--listen", "127.0.0.1:7445"},
		"endpoints": {"--kubeconfig", config, "--fallback", "--zones", "far,near"},
		"arbiter":   {"--host", "arbiter.example"},
	} {
		out := output(t, "",
			slices.Concat([]string{twok, "service", "install", name, "--print"}, flags)...)
		settings := regexp.MustCompile(`(?s)==> /etc/\S+\.env [^\n]*\n(.*?)\n==> `).FindSubmatch(out)
		if settings == nil {
			t.Fatalf("the installer of the %s prints no settings: %s", name, out)
		}
		write(t, filepath.Join(stored, name+".env"),
			bytes.ReplaceAll(settings[1], []byte(data), []byte(storedDataDir)))
	}
}

// fillFile writes what a file of this name holds.
func fillFile(t *testing.T, file string, c lab.Certificate) {
	cert, key := c.PEM()
	switch name := filepath.Base(file); {
	case strings.Contains(name, "token"):
		write(t, file, []byte("secret\n"))
	case strings.Contains(name, "kubeconfig"):
		write(t, file, kubeconfig("https://"+lab.FreeAddress(t)))
	case strings.Contains(name, "key"):
		write(t, file, key)
	default:
		write(t, file, cert)
	}
}

var storedAddress = regexp.MustCompile(`(127\.0\.0\.1|0\.0\.0\.0):\d+`)

// Today's installer reads each stored settings file, and today's service knows each of its
// variables and starts with them. Paths and ports are replaced by the test's own.
func TestStoredSettings(t *testing.T) {
	t.Parallel()
	now := offered(t, lab.Twok(t), checkout(t))
	eachReleaseWith(t, "settings", func(t *testing.T, dir string) {
		for _, file := range find(t, dir, "stored", "settings", "*.env") {
			name := strings.TrimSuffix(filepath.Base(file), ".env")
			t.Run(name, func(t *testing.T) {
				command := strings.Replace(name, "arbiter", "arbiter serve", 1)
				root, certificate := t.TempDir(), lab.NewCA("CA")
				var env []string
				var listen string
				for _, v := range must(systemd.ReadSettings(file))(t).Environ() {
					variable, value, _ := strings.Cut(v, "=")
					if !now["flag-env twok "+command+" "+variable] && !now["flag-env twok arbiter "+variable] {
						t.Errorf("twok %s does not read %s any more", command, variable)
					}
					value = storedAddress.ReplaceAllStringFunc(value,
						func(string) string { return lab.FreeAddress(t) })
					switch {
					case strings.HasSuffix(variable, "_DIR"):
						if variable == "TWOK_DATA_DIR" && value != storedDataDir {
							t.Errorf("%s is read as %q", variable, value)
						}
						value = t.TempDir()
					case filepath.IsAbs(value):
						value = filepath.Join(root, value)
						fillFile(t, value, certificate)
					case strings.HasSuffix(variable, "HEALTH_LISTEN"), variable == "TWOK_SERVE_LISTEN":
						listen = value
					}
					env = append(env, variable+"="+value)
				}
				start(t, env, append([]string{lab.Twok(t)}, strings.Fields(command)...)...)
				if name != "arbiter" {
					awaitOK(t, "http://"+listen+"/livez")
					return
				}
				lab.Eventually(t, "the arbiter serves its certificate", func(ctx context.Context) error {
					conn, err := (&tls.Dialer{Config: certificate.Client()}).DialContext(ctx, "tcp", listen)
					if err != nil {
						return err
					}
					return conn.Close()
				})
			})
		}
	})
}
