package machines

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

// downloadScript fetches the packages, with all that this machine lacks for them. It installs nothing.
// Patroni's client needs idna for TLS.
const downloadScript = `packages='patroni python3-etcd python3-idna postgresql'
! grep -qsx "$packages" "$0/complete" || exit 0
mkdir -p "$0/lists/partial" "$0/archives/partial"
apt="apt-get -qq -o Dir::State::Lists=$0/lists -o Dir::Cache=$0 -o Debug::NoLocking=1"
$apt update
$apt install --download-only --no-install-recommends --yes $packages
echo "$packages" >"$0/complete"`

func patroniTools(ctx context.Context) error {
	if err := etcdTools(ctx); err != nil {
		return err
	}
	dir, err := lab.CacheDir("patroni")
	if err != nil {
		return err
	}
	unlock, err := lab.Lock(ctx, dir+".lock", func() {}) // the other run downloads too
	if err != nil {
		return err
	}
	defer unlock()
	if out, err := exec.CommandContext(ctx, "sh", "-ec", downloadScript, dir).CombinedOutput(); err != nil {
		return fmt.Errorf("download Debian's patroni: %w: %s", err, out)
	}
	return nil
}

// patroniSetup says how etcd is configured.
type patroniSetup struct {
	// pigsty gives etcd TLS and passwords, as that project's role does.
	pigsty bool
	// threeMembers runs a member at the third site, instead of the arbiter.
	threeMembers bool
}

// sites are the two machines, and the arbiter's.
type sites struct {
	*rig
	patroniSetup
	a, b      *lab.Machine
	joinToken string
}

func (s *sites) other(m *lab.Machine) *lab.Machine {
	if m == s.a {
		return s.b
	}
	return s.a
}

const patroniEtcdUnit = `[Unit]
After=network.target
[Service]
Type=notify
User=etcd
StateDirectory=etcd
ExecStart=/usr/bin/etcd --name %%H --data-dir /var/lib/etcd --listen-client-urls %[1]s://0.0.0.0:2379 \
  --advertise-client-urls %[1]s://%[2]s:2379 --listen-peer-urls %[1]s://%[2]s:2380 \
  --initial-advertise-peer-urls %[1]s://%[2]s:2380 --initial-cluster %[3]s %[4]s
[Install]
WantedBy=multi-user.target
`

// patroniConfig is followed by the page's settings, which end in the section postgresql.
const patroniConfig = `scope: test
name: %[1]s
restapi: {listen: "%[2]s:8008", connect_address: "%[2]s:8008"}
bootstrap:
  dcs: {postgresql: {use_pg_rewind: true}}
  initdb: [data-checksums]
%[3]s  listen: 0.0.0.0:5432
  connect_address: %[2]s:5432
  data_dir: /srv/postgres/data
  bin_dir: %[4]s
  pgpass: /srv/postgres/pgpass
  parameters: {unix_socket_directories: /tmp, dynamic_shared_memory_type: sysv, wal_keep_size: 1GB}
  pg_hba: [local all all trust, host all all 0.0.0.0/0 trust, host replication all 0.0.0.0/0 trust]
  authentication:
    superuser: {username: postgres, password: test}
    replication: {username: replicator, password: test}
`

const withoutTwok = "etcd3:\n  hosts: a.example:2379,b.example:2379\npostgresql:\n"

// writerUnit commits to the machine's own PostgreSQL, and notes when each commit began and ended.
const writerUnit = `[Service]
ExecStart=bash -c 'while sleep 0.2; do began=$$(date +%%s%%N); \
  timeout 2 psql -h /tmp -U postgres -qc "insert into writes values (now())" 2>/dev/null && \
  echo $$began $$(date +%%s%%N) >>/var/log/commits; done'
[Install]
WantedBy=multi-user.target
`

// newSites has Patroni on an etcd without agents. The primary is at a, or with pigsty at b.
func newSites(t testing.TB, setup patroniSetup) *sites {
	cfg := network.Config{Sites: []string{"a", "b", "arbiter"}, Links: cities(t)}
	s := &sites{rig: newRig(t, cfg), patroniSetup: setup}
	third := s.boot("arbiter")
	s.a = s.boot("a")
	s.b = s.boot("b")
	if s.threeMembers {
		s.startEtcd(s.a, s.b, third)
	} else {
		s.joinToken = fleet.InstallArbiter(third.Shell, fleet.ArbiterHost)
		s.startEtcd(s.a, s.b)
	}
	s.installPatroni(s.first())
	s.installPatroni(s.other(s.first()))
	s.first().Run(`psql -h /tmp -U postgres -c "create table writes (at timestamptz)"`)
	return s
}

func (s *sites) startEtcd(members ...*lab.Machine) {
	scheme, flags := "http", ""
	if s.pigsty {
		scheme, flags = "https", pigstyFlags
		s.putCertificates()
	}
	var cluster []string
	for _, m := range members {
		cluster = append(cluster, fmt.Sprintf("%s=%s://%s:2380", m.Name, scheme, s.net.Host(m.Name)))
	}
	for _, m := range members {
		m.Put("/usr/bin/etcd", s.read(lab.Binary(s, "3.7")), 0o755)
		m.Copy("/usr/bin/etcdctl", s.tool(lab.Etcdctl), 0o755)
		m.Put("/etc/systemd/system/etcd.service", fmt.Appendf(nil, patroniEtcdUnit,
			scheme, s.net.Host(m.Name), strings.Join(cluster, ","), flags), 0o644)
		m.Run("id etcd || useradd --system etcd; systemctl enable --now --no-block etcd")
	}
	s.a.Eventually("systemctl is-active etcd")
	if s.pigsty {
		s.enableAuthentication()
	}
}

// first has the primary at the beginning.
func (s *sites) first() *lab.Machine {
	if s.pigsty {
		return s.b
	}
	return s.a
}

func (s *sites) boot(site string) *lab.Machine {
	shared, err := lab.CacheDir("patroni")
	s.must(err)
	m := s.net.Boot(site, lab.Hardware{Disk: s.TempDir(), Shared: shared})
	m.Run(`sed -i -E 's/ (.*)\.example$/& \1/' /etc/hosts`) // the machines' host names resolve too
	fleet.InstallPackage(m.Shell)
	return m
}

func (s *sites) installPatroni(m *lab.Machine) {
	m.Run(`DEBIAN_FRONTEND=noninteractive dpkg -i /run/shared/archives/*.deb
		systemctl disable --now postgresql || true
		install -d -o postgres /srv/postgres`)
	s.configure(m, withoutTwok)
	m.Put("/etc/systemd/system/writer.service", []byte(writerUnit), 0o644)
	m.Run("systemctl enable --now patroni writer")
	m.Eventually("curl -sf " + m.Name + ":8008/health")
}

func (s *sites) configure(m *lab.Machine, settings string) {
	if s.pigsty {
		client := pigstyClient
		if settings == withoutTwok {
			// Debian's Patroni asks for the member list before it logs in, which this etcd refuses.
			client += "  use_proxies: true\n"
		}
		settings = strings.Replace(settings, "etcd3:\n", "etcd3:\n"+client, 1)
	}
	if s.threeMembers {
		settings = strings.Replace(settings, "hosts: ", "hosts: "+fleet.ArbiterHost+":2379,", 1)
	}
	bin := strings.TrimSpace(m.Run("ls -d /usr/lib/postgresql/*/bin | tail -n 1"))
	m.Put("/etc/patroni/config.yml",
		fmt.Appendf(nil, patroniConfig, m.Name, s.net.Host(m.Name), settings, bin), 0o644)
}

// pageSettings are those of docs/patroni.md.
func (s *sites) pageSettings() string {
	block := regexp.MustCompile("(?s)```yaml\n(.*?)```")
	root, err := lab.Root()
	s.must(err)
	return string(block.FindSubmatch(s.read(filepath.Join(root, "docs", "patroni.md")))[1])
}

// followPage takes the steps of README and docs/patroni.md, while Patroni runs.
func (s *sites) followPage() {
	machines := []*lab.Machine{s.a, s.b}
	agent, proxy := "twok service install agent --join", "--servers http://"
	if s.pigsty {
		agent, proxy = strings.TrimSpace(lab.ManualCommands(s, "patroni.md", "--password-file")), "--servers https://"
		s.a.Says(lab.Pasting(s.joinToken, "twok service install agent --join"), 1, "--password-file")
	}
	for _, m := range machines {
		m.Run(lab.Pasting(s.joinToken, agent+" --hold-down 0"))
		m.Run(lab.ManualCommands(s, "patroni.md", proxy))
		s.configure(m, s.pageSettings())
	}
	// The weight's step is repeated, which must change nothing.
	for _, step := range []string{"--config-dir", "Wants=", "restart patroni", "--config-dir"} {
		for _, m := range machines {
			m.Run(lab.ManualCommands(s, "patroni.md", step))
		}
	}
}

// followRemoval takes the steps of the page's last section.
func (s *sites) followRemoval() {
	for _, step := range []string{"restart patroni", "twok service remove"} {
		for _, m := range []*lab.Machine{s.a, s.b} {
			s.configure(m, withoutTwok)
			m.Run(lab.ManualCommands(s, "patroni.md", step))
		}
	}
}
