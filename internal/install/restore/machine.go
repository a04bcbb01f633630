package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/install/etcdunit"
	"twok/internal/install/systemd"
	"twok/internal/pair/control"
	"twok/internal/pair/member"
	"twok/internal/pair/statefile"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// Target is what the user has said of this machine's etcd. All of it is optional.
type Target struct {
	DataDir   string
	Name      string
	PeerURLs  []string
	Unit      string
	Installed install.Member // zero if it is for another data directory
}

// machine is what is known of the etcd that is to get the data, whether or not it runs.
type machine struct {
	dataDir   string
	self      etcdapi.Member // its name and peer URLs
	version   uint32         // zero: not known
	owner     *owner         // nil: that of the data directory
	settings  *etcdsettings.Etcd
	manager   etcdprocess.Manager
	isRunning bool
	initial   map[string][]string // its --initial-cluster

	agentUnit string
	hasAgent  bool // one runs on this directory
	site      statefile.Site
	seen      map[string]uint64 // the generations that its agent has read
}

// described is an etcd as one source shows it.
type described struct {
	etcdprocess.Local
	version string
	owner   *owner
}

const (
	defaultUnit  = "etcd.service"
	etcdManifest = "/etc/kubernetes/manifests/etcd.yaml"
)

// findMachine prefers what the user has said, then etcd's flags, and then what the agent remembers.
func findMachine(ctx context.Context, t Target) (m machine, err error) {
	etcd, err := findEtcd(ctx, t)
	if err != nil {
		return m, err
	}
	m = machine{version: etcdapi.Minor(etcd.version), owner: etcd.owner, manager: etcd.Manager,
		isRunning: etcd.PID != 0, initial: etcd.Flags.Cluster, agentUnit: t.Installed.Unit}
	if t.DataDir == "" && etcd.DataDir == "" {
		return m, ui.Hint(ui.UsageError("no etcd was found on this machine"),
			"pass --data-dir, or --etcd-unit if etcd's unit has another name than "+defaultUnit)
	}
	m.dataDir, err = filepath.Abs(cmp.Or(t.DataDir, etcd.DataDir))
	if err != nil {
		return m, err
	}
	if err := checkLayout(m.dataDir, etcd.Path(etcd.Flags.WALDir)); err != nil {
		return m, err
	}
	m.recall(ctx)
	if etcd.Flags.Name != "" && !etcd.Wrapped {
		m.settings = new(etcdsettings.Of(etcd.Local))
		m.self = etcdapi.Member{Name: etcd.Flags.Name, PeerURLs: etcd.Flags.PeerURLs}
	}
	// Without that flag, only the member list has the URL that the other member uses.
	if !etcd.Flags.Advertises && len(m.site.PeerURLs) > 0 {
		m.self.PeerURLs = m.site.PeerURLs
	}
	if len(t.PeerURLs) > 0 {
		m.self.PeerURLs = t.PeerURLs
	}
	m.self.Name = cmp.Or(t.Name, m.self.Name, m.site.Name)
	m.version = cmp.Or(m.version, m.site.Version)
	if m.manager == (etcdprocess.Manager{}) {
		m.manager.Unit = t.Unit
	}
	return m, nil
}

// recall reads what the agent knows. Its state file may be as damaged as the data.
func (m *machine) recall(ctx context.Context) {
	state, _ := statefile.Copy(m.dataDir)
	m.site = state.Site()
	m.seen = state.GenerationsSeen()
	m.settings = state.EtcdSettings()
	if agent, err := askAgent(ctx, m.dataDir); err == nil {
		m.hasAgent = true
		m.site = agent.Site
	}
}

func askAgent(ctx context.Context, dataDir string) (control.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return control.AskMember(ctx, dataDir)
}

// checkLayout refuses data that one rename cannot replace.
func checkLayout(dataDir, walDir string) error {
	if walDir != "" && !etcdprocess.SamePath(walDir, member.WALPath(dataDir)) {
		return ui.Hint(errors.New("etcd has a separate --wal-dir, which twok does not support"),
			"remove that flag, and restart etcd")
	}
	dir := filepath.Join(dataDir, "member")
	info, err := os.Lstat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	parent, parentErr := os.Stat(dataDir)
	if err := cmp.Or(err, parentErr); err != nil {
		return err
	}
	if !info.IsDir() || info.Sys().(*syscall.Stat_t).Dev != parent.Sys().(*syscall.Stat_t).Dev {
		return ui.Hint(fmt.Errorf("%s is a link or a mount point, so it cannot be replaced", dir),
			"stop etcd, and move it away")
	}
	return nil
}

// findEtcd returns the zero value if nothing on this machine runs etcd on the data directory.
func findEtcd(ctx context.Context, t Target) (described, error) {
	etcd, err := findRunning(ctx, t.DataDir)
	if !errors.Is(err, etcdprocess.ErrNotRunning) && !errors.Is(err, fs.ErrNotExist) {
		return etcd, etcdsettings.Explain(err)
	}
	if t.Installed.Command != nil {
		return findSupervised(ctx, t.Installed)
	}
	fits := func(d described) bool {
		return d.DataDir != "" && (t.DataDir == "" || etcdprocess.SamePath(d.DataDir, t.DataDir))
	}
	if t.Unit == "" {
		// The manifest and the default unit are guesses, so one that cannot be read is not ours.
		if etcd, err := readManifest(etcdManifest); err == nil && fits(etcd) {
			return etcd, nil
		}
		if etcd, err := readUnit(ctx, defaultUnit); err == nil && fits(etcd) {
			return etcd, nil
		}
		return described{}, nil
	}
	etcd, err = readUnit(ctx, t.Unit)
	switch {
	case err != nil && t.DataDir != "" && !errors.Is(err, etcdunit.ErrNoUnit):
		return described{}, nil // it runs a wrapper or a container
	case err == nil && !fits(etcd):
		err = fmt.Errorf("%s runs etcd on %s, and not on %s", t.Unit, etcd.DataDir, t.DataDir)
	}
	return etcd, err
}

func findRunning(ctx context.Context, dataDir string) (described, error) {
	local, err := install.FindEtcd(ctx, dataDir)
	if err != nil {
		return described{}, err
	}
	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: local.DataDir})
	if err != nil {
		return described{}, err
	}
	version, _ := etcd.Version(ctx) // one that is not known is shown in the plan
	return described{local, version, &owner{local.UID, local.GID}}, nil
}

func findSupervised(ctx context.Context, agent install.Member) (d described, err error) {
	state, err := systemd.Show(ctx, agent.Unit)
	if err != nil {
		return d, err
	}
	env, err := state.Environ()
	if err != nil {
		return d, err
	}
	d.Local, err = etcdprocess.Commanded(agent.Command, append([]string{}, env...))
	if err != nil {
		return d, err
	}
	d.version, _ = etcdprocess.VersionOf(ctx, agent.Command[0]) // a wrapper has none
	properties, err := systemd.Properties(ctx, agent.Unit, "User")
	if err != nil {
		return d, err
	}
	user, err := systemd.Lookup(cmp.Or(properties.Get("User"), "root"))
	d.owner = ownerFor(user)
	return d, err
}

func ownerFor(user systemd.Account) *owner {
	if user.Missing { // DynamicUser=, for which systemd sets the owner
		return nil
	}
	return &owner{int(user.UID), int(user.GID)}
}

func readUnit(ctx context.Context, name string) (described, error) {
	unit, err := etcdunit.Read(ctx, name)
	if err != nil {
		return described{}, err
	}
	unit.Next.Unit = name
	return described{unit.Next, unit.Version, ownerFor(unit.User)}, nil
}

// readManifest reads kubeadm's static pod, in which the agent may be etcd's parent.
func readManifest(path string) (d described, err error) {
	text, err := textfile.ReadBytes(path)
	if err != nil {
		return d, err
	}
	var pod corev1.Pod
	if err := yaml.Unmarshal(text, &pod); err != nil {
		return d, err
	}
	isEtcd := func(c corev1.Container) bool { return c.Name == "etcd" }
	i := slices.IndexFunc(pod.Spec.Containers, isEtcd)
	if i < 0 {
		return d, fmt.Errorf("%s has no container etcd", path)
	}
	etcd := pod.Spec.Containers[i]
	argv := slices.Concat(etcd.Command, etcd.Args)
	argv = argv[slices.Index(argv, "--")+1:]
	if len(argv) == 0 {
		return d, fmt.Errorf("%s has no command", path)
	}
	given, err := etcdprocess.ParseGiven(argv, nil, textfile.ReadBytes)
	if err != nil {
		return d, err
	}
	d.Flags, err = given.Flags()
	d.DataDir = d.Flags.DataDir
	d.Pod = true
	image, _, _ := strings.Cut(etcd.Image, "@")
	d.version = strings.TrimPrefix(image[strings.LastIndex(image, ":")+1:], "v")
	return d, err
}
