package docs

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"twok/testing/lab"
)

const readme = "../../../README.md"

// The commands of README.md put twok on a running pair, and off again, as they are printed. Each
// machine is a directory here. `make build` was done before, and systemd is not asked.
func TestReadmeOnAndOff(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		lab.Missing(t, "install openssl: README.md makes a certificate with it")
	}
	t.Run("etcd", func(t *testing.T) { onAndOff(t, nil) })
	t.Run("etcd with TLS", func(t *testing.T) {
		if testing.Short() {
			t.Skip("make test-full runs this")
		}
		files, err := lab.NewAuthority("CA").TLS(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		onAndOff(t, files)
	})
}

func onAndOff(t *testing.T, tls *lab.TLS) {
	blocks := regexp.MustCompile("(?ms)^```sh\n(.*?)^```$").FindAllStringSubmatch(read(t, readme), -1)
	if len(blocks) != 4 {
		t.Fatalf("README.md has %d blocks of commands; this test knows four", len(blocks))
	}
	store, settings, restart, agent := blocks[0][1], blocks[1][1], blocks[2][1], blocks[3][1]
	health := regexp.MustCompile("`curl (http://[^`]*)`").FindStringSubmatch(read(t, readme))
	if health == nil {
		t.Fatal("README.md does not say how to see that a member is armed")
	}
	lab.Twok(t) // is built before an etcd runs
	p := lab.StartPair(t, "3.7", lab.WithoutAgents, func(c *lab.Config) { c.TLS = tls })
	etcds := func() (pids [2]int) {
		for i, name := range lab.Sites {
			var err error
			pids[i], err = p.Site(name).EtcdPID()
			p.Must(err)
		}
		return pids
	}
	before := etcds()

	_, port, _ := strings.Cut(lab.FreeAddress(t), ":")
	third := newMachine(p, "third", "arbiter.example", "localhost", "7379", port)
	server := third.start(store)
	lab.Until(t, "the store serves", func() bool {
		text := read(t, server.Log)
		if !server.Alive() {
			t.Fatalf("the store has ended: %s", text)
		}
		return strings.Contains(text, "serving ")
	})

	machines, agents := map[string]machine{}, map[string]*lab.Process{}
	for _, name := range lab.Sites {
		s := p.Site(name)
		m := newMachine(p, name, "arbiter.example", "localhost", "7379", port, "/var/lib/etcd", s.DataDir,
			"http://127.0.0.1:2379", s.ClientURL, "http://127.0.0.1:2380", s.PeerURL, "127.0.0.1:7380", lab.FreeAddress(t),
			"systemctl daemon-reload", "")
		p.Must(os.Mkdir(filepath.Join(m.dir, "etc/twok"), 0o700))
		for _, file := range []string{"cert.pem", "token"} { // README.md says in words that they are to be copied
			p.Must(os.WriteFile(filepath.Join(m.dir, "etc/twok", file), []byte(read(t, filepath.Join(third.dir, "etc/twok-arbiter", file))), 0o600))
		}
		m.run(settings)
		if tls != nil {
			m.run("cat >>/etc/twok/agent.env <<END\n" + certificates(t, tls) + "END\n")
		}
		m.run(restart)
		const file = "etcd.service.d/twok.conf"
		ours, err := readUnit(filepath.Join(m.dir, "etc/systemd/system", file))
		p.Must(err)
		shipped, err := readUnit(filepath.Join(systemd, file))
		p.Must(err)
		if strings.ReplaceAll(fmt.Sprint(ours), m.dir, "") != fmt.Sprint(shipped) {
			t.Errorf("README.md makes %s as %v, and deploy/ has %v", file, ours, shipped)
		}
		machines[name], agents[name] = m, m.start(agent)
	}
	for name, m := range machines {
		lab.Until(t, name+" is armed", func() bool {
			if !agents[name].Alive() {
				t.Fatalf("the agent of %s has ended: %s", name, read(t, agents[name].Log))
			}
			r, err := http.Get(m.here.Replace(health[1]))
			if err != nil {
				return false // the check before it is not done
			}
			defer r.Body.Close()
			b, err := io.ReadAll(r.Body)
			return err == nil && strings.Contains(string(b), `"armed": true`)
		})
	}

	// Off again. A shell that started this in its background has its children ignore Ctrl-C.
	ctrlC := syscall.SIGINT
	if signal.Ignored(ctrlC) {
		ctrlC = syscall.SIGTERM
	}
	for _, x := range agents {
		p.Must(syscall.Kill(-x.PID(), ctrlC))
		x.Wait()
	}
	if after := etcds(); after != before {
		t.Errorf("the etcds were processes %v and are %v", before, after)
	}
	p.Write()
}

// certificates are the lines of the shipped agent.env that README.md refers to, for this pair.
func certificates(t *testing.T, tls *lab.TLS) string {
	var lines []string
	for _, line := range regexp.MustCompile(`(?m)^TWOK_(CLIENT|PEER)_(CERT|KEY|CA)=`).FindAllString(read(t, filepath.Join(systemd, "agent.env")), -1) {
		lines = append(lines, line+map[string]string{
			"TWOK_CLIENT_CERT=": tls.AgentCert, "TWOK_CLIENT_KEY=": tls.AgentKey, "TWOK_CLIENT_CA=": tls.CA,
			"TWOK_PEER_CERT=": tls.Cert, "TWOK_PEER_KEY=": tls.Key, "TWOK_PEER_CA=": tls.CA,
		}[line]+"\n")
	}
	if len(lines) != 6 {
		t.Fatalf("agent.env has %q", lines)
	}
	return strings.Join(lines, "")
}

// machine is a directory that stands for a machine, with twok on its PATH.
type machine struct {
	*lab.Pair
	name, dir string
	here      *strings.Replacer
	env       []string
}

// newMachine is told what stands here for the names, ports and directories that are printed.
func newMachine(p *lab.Pair, name string, here ...string) machine {
	p.Helper()
	m := machine{Pair: p, name: name, dir: p.TempDir()}
	for _, dir := range []string{"bin", "etc", "var/lib"} {
		p.Must(os.MkdirAll(filepath.Join(m.dir, dir), 0o700))
	}
	p.Must(os.Symlink(lab.Twok(p), filepath.Join(m.dir, "bin", "twok")))
	text := read(p, readme)
	for i := 0; i < len(here); i += 2 {
		if !strings.Contains(text, here[i]) {
			p.Errorf("README.md does not have %q any more: take it out of this test", here[i])
		}
	}
	m.here = strings.NewReplacer(append(here, "/etc/", m.dir+"/etc/", "/var/lib/", m.dir+"/var/lib/")...)
	m.env = []string{"PATH=" + filepath.Join(m.dir, "bin") + ":" + os.Getenv("PATH")}
	return m
}

// run runs commands to their end and returns what they print.
func (m machine) run(commands string) string {
	m.Helper()
	cmd := exec.CommandContext(m.Within(), "bash", "-euc", m.here.Replace(commands))
	cmd.Env = append(os.Environ(), m.env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.Fatalf("on machine %s: %s: %v\n%s", m.name, commands, err, out)
	}
	return string(out)
}

// start runs commands of which the last one goes on.
func (m machine) start(commands string) *lab.Process {
	m.Helper()
	x, err := m.Site("a").Processes().Start(m.name+"-terminal", filepath.Join(m.dir, "terminal"), m.env, "bash", "-euc", m.here.Replace(commands))
	m.Must(err)
	return x
}

// The lines of the demo in README.md are what it prints, but for numbers and for which site leads.
func TestReadmeDemo(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-full runs this")
	}
	_, rest, _ := strings.Cut(read(t, readme), "\n`make demo`")
	_, rest, _ = strings.Cut(rest, "```text\n")
	printed, _, ok := strings.Cut(rest, "```")
	if !ok || strings.Count(printed, "\n") != 8 {
		t.Fatalf("README.md shows this of the demo: %q", printed)
	}
	etcd, err := lab.Etcd(t.Context(), "3.7", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(lab.Context(t), lab.Twok(t), "demo", "--etcd", etcd.Etcd).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	plain := func(text string) []string {
		text = regexp.MustCompile(`[0-9]+`).ReplaceAllString(text, "0")
		text = regexp.MustCompile(`\b[ab]\b`).ReplaceAllString(text, "x")
		return strings.Split(regexp.MustCompile(` +`).ReplaceAllString(text, " "), "\n")
	}
	lines := plain(string(out))
	for _, line := range plain(printed) {
		i := slices.Index(lines, line)
		if i < 0 {
			t.Fatalf("the demo does not print %q, or not there:\n%s", line, out)
		}
		lines = lines[i+1:]
	}
}

// The targets of make that the documents name are there.
func TestMakeTargets(t *testing.T) {
	makefile := read(t, "../../../Makefile")
	n := 0
	for _, file := range documents(t) {
		for _, m := range regexp.MustCompile("(?m)(?:`|^)make ([a-z][a-z0-9-]*)").FindAllStringSubmatch(read(t, file), -1) {
			n++
			if !regexp.MustCompile(fmt.Sprintf(`(?m)^([a-z0-9-]+ )*%s( [a-z0-9-]+)*:`, regexp.QuoteMeta(m[1]))).MatchString(makefile) {
				t.Errorf("%s: make %s: the Makefile has no such target", file, m[1])
			}
		}
	}
	if n < 20 {
		t.Errorf("only %d targets were looked for", n)
	}
}
