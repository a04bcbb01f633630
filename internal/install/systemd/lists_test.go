package systemd

import (
	"os"
	"slices"
	"testing"
)

func TestListBeforeADropIn(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"kv.service": "ExecStop=rm \\\n  'a b' %N\n#ExecStop=comment\nExecStopPost=post",
		"more.conf":  " ExecStop = -more",
		"reset.conf": "ExecStop=\nExecStop=anew",
		"twok.conf":  "ExecStop=\nExecStop=hand-over",
		"z.conf":     "ExecStop=later",
	} {
		if err := os.WriteFile(name, []byte("[Service]\n"+text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ dropIns, want []string }{
		{[]string{"more.conf", "twok.conf", "z.conf"}, []string{"rm 'a b' %N", "-more"}},
		{[]string{"more.conf", "reset.conf"}, []string{"anew"}},
	} {
		got, err := listBefore("kv.service", c.dropIns, "twok.conf", "ExecStop")
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("with %q: %q, %v; want %q", c.dropIns, got, err, c.want)
		}
	}
	if _, err := listBefore("gone.service", nil, "twok.conf", "ExecStop"); err == nil {
		t.Error("a unit whose file is missing seems to have no commands")
	}
}
