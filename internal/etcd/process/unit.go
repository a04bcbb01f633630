package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"twok/internal/systemdtext"
)

// Manager is who starts the etcd of a process, as far as its control group shows. The zero value
// means unknown.
type Manager struct {
	Pod  bool   `json:"pod,omitempty"`  // a kubelet
	Unit string `json:"unit,omitempty"` // a unit of the system's systemd
	// Engine is docker or podman, and Container the ID that it has given. With a Unit, it is that
	// unit which starts the container again, and not the engine.
	Engine    string `json:"engine,omitempty"`
	Container string `json:"container,omitempty"`
}

// ManagerOf reads the control group of a process, which is named after the pod or the unit.
func ManagerOf(pid int) (Manager, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	by := managerOf(string(text))
	if own, _ := os.ReadFile("/proc/self/cgroup"); by.Container != "" && by == managerOf(string(own)) {
		by = Manager{} // the engine would restart this process too, so it is not what restarts etcd
	}
	if err != nil || by != (Manager{}) {
		return by, err
	}
	// Under cgroup v2 a container sees only the path from its own group: "/" or "/../CONTAINER".
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // without these it stays unknown
	mounts, _ := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", pid))
	return Manager{Pod: isContainerOfPod(string(text), string(status), string(mounts))}, nil
}

var (
	// podGroup is the control group of a pod, which has the pod's UID in its name.
	podGroup = regexp.MustCompile(`kubepods|pod[0-9a-f_-]{32,36}\b`)
	// kubeletsMount is a line of mountinfo for a file that a kubelet puts into each container.
	kubeletsMount = regexp.MustCompile(
		`(?m)/[0-9a-f-]{32,36}/(etc-hosts /etc/hosts|containers/\S+ /dev/termination-log) `)
)

// isContainerOfPod says whether a process has a kubelet's mounts, and is either in another
// container than this process or the one that the runtime started. A kubelet does not restart what
// a shell in this container has started.
func isContainerOfPod(cgroup, status, mountinfo string) bool {
	own := strings.Contains(cgroup, ":/../") || strings.Contains(status, "\nPPid:\t0\n")
	return own && kubeletsMount.MatchString(mountinfo)
}

// managerOf reads /proc/PID/cgroup: lines that end in a path, like 0::/system.slice/etcd.service.
func managerOf(cgroup string) (by Manager) {
	for line := range strings.Lines(cgroup) {
		_, place, _ := strings.Cut(strings.TrimSpace(line), ":/")
		switch container := containerAt(place); {
		case podGroup.MatchString(place):
			return Manager{Pod: true}
		case strings.Contains(place, "user@"): // a unit of a user's own systemd
		case strings.HasSuffix(place, ".service"):
			by = cmp.Or(by, Manager{Unit: path.Base(place)})
		case container != Manager{}: // under cgroup v1 another line may have the unit of its runtime
			return container
		}
	}
	return by
}

// Service is what systemd says of a unit.
type Service struct {
	Name             string
	Restart          string   // Restart=
	Program, Command string   // of ExecStart=; words joined by blanks, variables not expanded
	StartLimit       string   // TimeoutStartSec= of a unit that waits for etcd to be ready, or empty
	Files            []string // EnvironmentFile=
	required         []string // those of them without which systemd does not start the unit
	Reload           bool     // its files have changed since systemd read them
	Dependents       []string // services that systemd stops or restarts together with this one
	Conflicts        []string // services whose start stops this one

	environment []string // Environment=, which may hold secrets
}

// AskSystemd asks for a unit of the system.
func AskSystemd(ctx context.Context, unit string) (Service, error) {
	out, err := exec.CommandContext(ctx, "systemctl", "show",
		"--property=Restart,ExecStart,EnvironmentFiles,NeedDaemonReload,Type,TimeoutStartUSec,"+
			"RequiredBy,RequisiteOf,BoundBy,ConsistsOf,Conflicts,Environment", unit).Output()
	s := parseService(string(out))
	s.Name = unit
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		said := strings.Join(strings.Fields(string(exit.Stderr)), " ")
		err = fmt.Errorf("systemctl show %s: %w: %s", unit, err, said)
	case err == nil && s.Restart == "":
		err = fmt.Errorf("systemctl show %s printed %q", unit, out)
	}
	return s, err
}

func parseService(show string) Service {
	p := systemdtext.ParseProperties(show)
	s := Service{Restart: p.Get("Restart"), Reload: p.Get("NeedDaemonReload") == "yes",
		Conflicts: withServices(nil, p.Get("Conflicts")), environment: p.Environment()}
	s.Program, s.Command = p.ExecStart()
	if limit := p.Get("TimeoutStartUSec"); p.Notifies() && limit != "infinity" {
		s.StartLimit = limit
	}
	for _, name := range []string{"RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf"} {
		s.Dependents = withServices(s.Dependents, p.Get(name))
	}
	for _, file := range p.EnvironmentFiles() {
		s.Files = append(s.Files, strings.TrimPrefix(file, "-"))
		if !strings.HasPrefix(file, "-") {
			s.required = append(s.required, file)
		}
	}
	return s
}

// withServices adds the services of a list of units, in order and each once.
func withServices(services []string, units string) []string {
	for _, unit := range strings.Fields(units) {
		if strings.HasSuffix(unit, ".service") {
			services = append(services, unit)
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// AgentEnvFile is the file of variables that the shipped units give to the agent.
const AgentEnvFile = "/etc/twok/agent.env"

// HasVariable says whether a process was started with a variable.
func HasVariable(pid int, name string) (bool, error) {
	environ, err := readProcStrings(pid, "environ")
	has := func(variable string) bool { return strings.HasPrefix(variable, name+"=") }
	return slices.ContainsFunc(environ, has), err
}

// startUnit asks systemd to start a unit, which does nothing to one that runs or is starting.
func startUnit(ctx context.Context, unit string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "systemctl", "start", "--no-block", "--no-ask-password", unit)
	if out, err := cmd.CombinedOutput(); err != nil {
		said := strings.Join(strings.Fields(string(out)), " ")
		return fmt.Errorf("systemctl start %s: %w: %s", unit, err, said)
	}
	return nil
}
