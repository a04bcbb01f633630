package machines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// setup is one way to run a pair. Each choice has a value of its dimension in matrix_test.go, and
// an empty one means the first of those.
type setup struct {
	name                                                 string
	minor, source, login, runner, takeover, hosts, store string

	// settings are etcd's, as NAME=VALUE with the names of the flags. The last value of each counts.
	settings string
	// certs are the files in /etc/etcd, as NAME=CA,HOST,… With them the client port has TLS.
	certs string

	user     string // of etcd's unit; empty: etcd
	service  string // further lines of that unit
	prepare  string // commands before etcd's first start
	docker   string // flags of docker run; empty: the host's network, and a restart policy
	taken    string // words of twok agent --check
	promotes bool   // the platform promotes each learner as soon as etcd lets it
	ownsEtcd bool   // its own process restarts etcd, so the unit gets no hooks
	usesV2   bool   // a client uses the v2 API, through twok proxy once that is installed
}

const (
	password = "Etcd.Root"
	dataDir  = "/var/lib/etcd/data"

	ofMember = `name={name} data-dir=` + dataDir + ` initial-cluster=a={s}://{a}:2380,b={s}://{b}:2380
		listen-client-urls={s}://{loopback}:2379,{s}://{ip}:2379 advertise-client-urls={s}://{host}:2379
		listen-peer-urls={s}://{ip}:2380 initial-advertise-peer-urls={s}://{host}:2380 `
	everywhere = `listen-client-urls={s}://0.0.0.0:2379 listen-peer-urls={s}://0.0.0.0:2380 `
	withTLS    = `cert-file=/etc/etcd/server.crt key-file=/etc/etcd/server.key
		peer-cert-file=/etc/etcd/peer.crt peer-key-file=/etc/etcd/peer.key
		trusted-ca-file=/etc/etcd/ca.crt peer-trusted-ca-file=/etc/etcd/ca.crt `
	mutualTLS  = withTLS + `client-cert-auth=true peer-client-cert-auth=true `
	usualCerts = "server=ca,{loopback},{host} peer=ca,{loopback},{host}"
)

func (s setup) hasDocker() bool   { return s.runner == "container" || s.runner == "compose" }
func (s setup) hasPassword() bool { return s.login == "simple" || s.login == "jwt" }

type setting struct{ name, value string }

func parseSettings(text string) (all []setting) {
	for word := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(word, "=")
		all = slices.DeleteFunc(all, func(s setting) bool { return s.name == name })
		all = append(all, setting{name, value})
	}
	return all
}

func asFlags(all []setting) (flags []string) {
	for _, s := range all {
		flags = append(flags, "--"+s.name+"="+s.value)
	}
	return flags
}

func asVariables(prefix string, all []setting) (lines string) {
	for _, s := range all {
		lines += prefix + strings.ToUpper(strings.ReplaceAll(s.name, "-", "_")) + "=" + s.value + "\n"
	}
	return lines
}

func asConfigFile(all []setting) string {
	top, client, peer := "", "client-transport-security:\n", "peer-transport-security:\n"
	ofTLS := []string{"cert-file", "key-file", "trusted-ca-file", "client-cert-auth"}
	for _, s := range all {
		name, isPeer := strings.CutPrefix(s.name, "peer-")
		switch {
		case isPeer:
			peer += "  " + name + ": " + s.value + "\n"
		case slices.Contains(ofTLS, name):
			client += "  " + name + ": " + s.value + "\n"
		default:
			top += name + ": " + s.value + "\n"
		}
	}
	if !strings.Contains(client, "cert-file") { // etcd refuses an empty section
		return top
	}
	return top + client + peer
}

func quoted(words []string) string {
	return strings.Trim(fmt.Sprintf("%q", words), "[]")
}

// configure writes etcd's settings where the set-up has them.
func (m *machine) configure() {
	all, variables := parseSettings(m.expand(m.w.settings)), ""
	m.command = []string{"/usr/local/bin/etcd"}
	switch m.w.source {
	case "environment":
		variables = asVariables("ETCD_", all)
	case "file":
		m.write("/etc/etcd/etcd.conf", asConfigFile(all))
		m.command = append(m.command, "--config-file", "/etc/etcd/etcd.conf")
	default:
		m.command = append(m.command, asFlags(all)...)
	}
	m.write("/etc/default/etcd", variables)
	m.write("/usr/lib/systemd/system/etcd.service", fmt.Sprintf(etcdUnit, cmp.Or(m.w.user, "etcd"),
		quoted(m.command), cmp.Or(m.w.service, "Type=notify\nRestart=on-failure")))
	m.Run(m.expand(`useradd --system etcd
		install -d -m 700 ` + dataDir + `
		chown -R ` + cmp.Or(m.w.user, "etcd") + ` /etc/etcd /var/lib/etcd
		` + m.w.prepare))
}

const etcdUnit = `[Unit]
After=network.target
[Service]
User=%s
EnvironmentFile=-/etc/default/etcd
ExecStart=%s
%s
[Install]
WantedBy=multi-user.target
`
