package install

import (
	"fmt"
	"strings"

	"twok/internal/unprivileged"
)

// warnOfTamperablePrograms is for a service of root, which runs twok and a supervised etcd by their
// paths. Whoever can replace one of them becomes root at its next start.
func (in *installation) warnOfTamperablePrograms() {
	if in.User.UID != 0 {
		return
	}
	programs := []string{in.Program}
	if len(in.command) > 0 {
		programs = append(programs, in.command[0])
	}
	switch paths, err := unprivileged.Tamperable(programs...); {
	case err != nil:
		fmt.Fprintln(in.options.Log, "warning: cannot tell who may change the service's programs:", err)
	case len(paths) > 0:
		fmt.Fprintf(in.options.Log, "warning: %s runs as root, so a user who may change %s can "+
			"become root: install its programs where only root can write\n",
			in.Name, strings.Join(paths, " or "))
	}
}
