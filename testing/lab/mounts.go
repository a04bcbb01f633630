package lab

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// InMountNamespace runs the calling test again in a process that may mount and whose mounts end
// with it, as root of a user namespace unless it is root anyway. It is true in that process. Where
// no such namespace may be made the test fails.
func InMountNamespace(t *testing.T) bool {
	t.Helper()
	const mark = "TWOK_E2E_MOUNTS"
	if os.Getenv(mark) != "" {
		return true
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var pattern []string
	for part := range strings.SplitSeq(t.Name(), "/") {
		pattern = append(pattern, "^"+part+"$")
	}
	cmd := exec.CommandContext(t.Context(), self, "-test.run", strings.Join(pattern, "/"), "-test.v")
	cmd.Env = append(os.Environ(), mark+"=1", "TWOK_TEST_PROGRAM="+Twok(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
	if uid, gid := os.Geteuid(), os.Getegid(); uid != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: uid, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: gid, Size: 1}}
	}
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("in a mount namespace: %v\n%s", err, out)
	}
	return false
}
