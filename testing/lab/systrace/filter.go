//go:build linux && (amd64 || arm64)

package systrace

import (
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tracedEnv is set for a program that Run traces.
const tracedEnv = "SYSTRACE"

// Begin is called by the program, before it touches a file. From then on the kernel stops it at the
// calls that Run traces, and at no others: a Go program makes hundreds that have nothing to do with
// files. Begin does nothing in a program that is not traced.
func Begin() error {
	if os.Getenv(tracedEnv) == "" {
		return nil
	}
	ret := func(k uint32) unix.SockFilter { return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: k} }
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the number of the call
	for nr := range calls {
		filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(nr), Jf: 1}, ret(unix.SECCOMP_RET_TRACE))
	}
	filter = append(filter, ret(unix.SECCOMP_RET_ALLOW))
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("systrace: no new privileges: %w", err)
	}
	if _, _, e := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&prog))); e != 0 {
		return fmt.Errorf("systrace: seccomp: %w", e)
	}
	return nil
}
