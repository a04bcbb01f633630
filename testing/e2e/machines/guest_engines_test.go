package machines

import (
	"fmt"
	"testing"

	"twok/testing/lab"
)

// importImage makes an image that has only etcd's program, as the official one has no shell.
func (p *emulated) importImage(engine string) {
	p.a.Says(engine+" --version; tar -C /image -c bin | "+engine+" import - localhost/etcd:1", 0)
	p.a.Run("mv " + pki + " /srv/pki") // the container has other paths than the machine
}

func (p *emulated) runContainer(engine string) {
	p.importImage(engine)
	p.a.Run(engine + " run --detach --name etcd --network host --restart always " +
		"-v data:/var/lib/etcd -v /srv/pki:" + pki + ":ro localhost/etcd:1 /bin/etcd " +
		p.etcdFlags("a"))
	p.startWriter()
}

func TestGuestDocker(t *testing.T) {
	if !alone(t, guestTools) {
		return
	}
	p := newEmulated(t)
	p.a.Run("systemctl enable --now containerd docker")
	p.runContainer("docker")
	p.expectGroup(`/system\.slice/docker-\w{64}\.scope`)
	p.install("the container etcd has the restart policy always")
	p.takeOver("restart")
	p.takeOver("live")
	p.expectScopeOutlivesAgent()
	p.reboot()
	p.remove()
}

func TestGuestPodman(t *testing.T) {
	if !alone(t, guestTools) {
		return
	}
	p := newEmulated(t)
	p.runContainer("podman")
	p.expectGroup(`/machine\.slice/libpod-\w{64}\.scope/container`)
	p.a.Run(lab.ManualCommands(t, "docker.md", "podman-restart"))
	p.install("the container etcd has the restart policy always")
	p.expectScopeOutlivesAgent()
	p.reboot()
	// Now podman-restart.service has started the container, and has its monitor among its processes.
	p.takeOver("restart")
	p.takeOver("live")
	p.reboot()
	p.remove()
}

// quadlet has no Restart=, and its etcd is not a child of the unit's main process.
const quadlet = `[Container]
Image=localhost/etcd:1
Exec=/bin/etcd %s
RunInit=true
Network=host
Volume=data:/var/lib/etcd
Volume=/srv/pki:` + pki + `:ro
[Install]
WantedBy=multi-user.target
`

func TestGuestQuadlet(t *testing.T) {
	if !alone(t, guestTools) {
		return
	}
	p := newEmulated(t)
	p.importImage("podman")
	p.a.Put("/etc/containers/systemd/store.container",
		fmt.Appendf(nil, quadlet, p.etcdFlags("a")), 0o644)
	p.a.Run("systemctl daemon-reload; systemctl start store")
	p.startWriter()
	p.expectGroup(`/system\.slice/store\.service/libpod-payload-\w{64}`)
	p.install("store.service with Restart=always")
	p.takeOver("restart")
	p.takeOver("live")

	p.step("systemctl stop")
	p.a.Run("systemctl stop store")
	p.expectHandOver()
	p.a.Run("systemctl start store")
	p.armed()

	p.reboot()
	p.remove()
}
