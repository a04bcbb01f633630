package install

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
)

// Only the unit decides, so this also holds while etcd is down.
func TestHandOverComesBeforeTheUnitsOwnStop(t *testing.T) {
	const handOver = "ExecStop=-/usr/bin/twok hand-over --data-dir /data\n"
	const remove = "ExecStop=/usr/bin/podman rm -f \"my etcd\"\n"
	for own, want := range map[string]string{"": handOver, remove: "ExecStop=\n" + handOver + remove} {
		unit := filepath.Join(t.TempDir(), "etcd.service")
		if err := os.WriteFile(unit, []byte("[Service]\n"+own), 0o600); err != nil {
			t.Fatal(err)
		}
		fakeSystemctl(t, "echo LoadState=loaded; echo MainPID=0; echo FragmentPath="+unit)
		in := &installation{service: Agent()}
		in.Settings = &systemd.Settings{}
		in.Program = "/usr/bin/twok"
		in.Unit = &systemd.Unit{}
		if err := in.addDropIn(t.Context(), "etcd.service", "/data"); err != nil {
			t.Fatal(err)
		}
		stops := regexp.MustCompile(`(?m)^ExecStop=.*\n`).FindAllString(string(in.DropIns[0].Data), -1)
		if got := strings.Join(stops, ""); got != want {
			t.Errorf("beside %q the drop-in has\n%swant\n%s", own, got, want)
		}
	}
}

func TestSuperviseModeRefusesAContainer(t *testing.T) {
	in := &installation{service: Agent()}
	in.Settings = &systemd.Settings{}
	in.Unit = &systemd.Unit{}
	var etcd etcdprocess.Local
	etcd.PID, etcd.Unit, etcd.Container = 7, "etcd.service", "4f1c"
	err := in.replaceUnit(t.Context(), etcd)
	if err == nil || !strings.Contains(err.Error(), "etcd.service runs in a container") {
		t.Errorf("got %v", err)
	}
}
