package machines

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"twok/testing/lab"
)

// installDocker uses Debian's units. etcd's image has only the program, as the official one has no
// shell.
const installDocker = `rm -rf /usr/local/bin/docker /usr/local/lib*/docker
cp -a /run/shared/usr/. /usr
cp -a /run/shared/lib/. /usr/lib
ln -sf xtables-nft-multi /usr/sbin/iptables
groupadd --force --system docker
mkdir -p /etc/systemd/system/containerd.service.d /etc/systemd/system/docker.service.d
printf '[Service]\nExecStartPre=\nOOMScoreAdjust=0\n' |
	tee /etc/systemd/system/{containerd,docker}.service.d/lab.conf # the kernel is not the machine's own
systemctl daemon-reload
systemctl enable --now docker
tar -C / -c usr/local/bin/etcd | docker import - localhost/etcd:3.6.16
rm /usr/local/bin/etcd /usr/lib/systemd/system/etcd.service
mv /etc/etcd /srv/files # the container has other paths than the machine`

func (m *machine) startDocker() {
	m.Run(installDocker)
	m.Cleanup(func() {
		if m.Failed() && m.IsOn() {
			log, _ := m.Try(`docker logs $(docker ps -aq) 2>&1 | grep -v '"info".*"caller":' | tail -n 60 | cut -c 1-500`)
			m.Logf("the container of %s:\n%s", m.Name, log)
		}
	})
}

func (m *machine) runContainer() {
	m.startDocker()
	m.Run("docker run --detach --name etcd --env-file /etc/default/etcd -v /srv/files:/etc/etcd:ro " +
		cmp.Or(m.w.docker, "--network host --restart always -v data:/var/lib/etcd") +
		" localhost/etcd:3.6.16 " + quoted(m.command) + `
		mkdir /etc/etcd # for the files that the agent is given
		find /srv/files -regextype egrep -regex '.*/(root.*|etcd.pass|kubeconfig)' \
			-exec cp -p {} /etc/etcd \;`)
}

// page returns commands of docker.md, which are run in the directory of the compose file.
func (m *machine) page(text string) string {
	return "cd etcd\n" + lab.ManualCommands(m.w, "docker.md", text)
}

func (m *machine) runCompose() {
	m.startDocker()
	plugin, err := lab.Compose(m.Context(), os.Stderr)
	m.w.must(err)
	m.Put("/root/.docker/cli-plugins/docker-compose", m.w.read(plugin), 0o755)
	copying := lab.ManualCommands(m.w, "docker.md", "cp site.env")
	if m.w.access.joinToken == "" {
		copying, _, _ = strings.Cut(copying, "scp")
		copying += "sed -i /^TWOK_ARBITER_/d .env\n"
	}
	m.Run(copying + m.expand(`sed -i -E 's/^(ETCD_NAME|SITE_ADDRESS)=a/\1={name}/' .env`))
	if m.w.settings != "" {
		m.overrideCompose()
	} else {
		m.provideCertificate()
	}
	m.Run("cd etcd; docker compose up --detach")
}

// overrideCompose replaces the shipped settings of etcd with those of the set-up.
func (m *machine) overrideCompose() {
	command, err := json.Marshal(m.command)
	m.w.must(err)
	m.write("/root/etcd/compose.override.yaml",
		`services: {etcd: {volumes: ["/srv/files:/etc/etcd:ro"], command: `+string(command)+"}}\n")
	ofAgent := append(m.w.agentSettings(), setting{"arbiter", m.w.access.url})
	m.write("/root/more", asVariables("TWOK_", ofAgent)+strings.Join(m.w.access.variables, "\n"))
	m.Run("sed -i '/^ETCD_/d; /^TWOK_ARBITER=/d' etcd/.env; cat /etc/default/etcd more >>etcd/.env")
}

// provideCertificate follows the page on the first machine, and copies the files to the other one.
func (m *machine) provideCertificate() {
	if m.w.tls != nil {
		for name, path := range map[string]string{
			"etcd.pem": m.w.tls.Cert, "etcd-ca.pem": m.w.tls.CA, "etcd-key.pem": m.w.tls.Key,
		} {
			m.Put("/root/etcd/secrets/"+name, m.w.read(path), 0o600)
		}
		return
	}
	m.Run(m.page("openssl req"))
	cert, key := filepath.Join(m.w.TempDir(), "cert"), filepath.Join(m.w.TempDir(), "key")
	m.w.must(os.WriteFile(cert, []byte(m.Run("cat etcd/secrets/etcd.pem")), 0o600))
	m.w.must(os.WriteFile(key, []byte(m.Run("cat etcd/secrets/etcd-key.pem")), 0o600))
	m.w.tls = &lab.TLS{CA: cert, Cert: cert, Key: key, AgentCert: cert, AgentKey: key}
}
