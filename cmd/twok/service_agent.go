package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install/systemd"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/ui"
)

const (
	agentUnit         = "twok-agent.service"
	agentSettingsFile = "/etc/twok/agent.env"
	etcdDropIn        = "twok.conf"
)

func agentService() serviceKind {
	return serviceKind{
		name: "agent", command: agentCommand, unit: "systemd/" + agentUnit,
		settings: agentSettingsFile, health: "127.0.0.1:7380",
		example: "--arbiter https://arbiter.example:7379/my-pair",
		about: `
The unit is made for the user and the data directory of the etcd that runs here. etcd's own unit
gets a drop-in that starts etcd again after every exit. etcd is not restarted.

With "-- etcd FLAGS..." the unit is twok-etcd.service, and runs etcd with the variables of etcd's
own unit, which becomes a second name for it. That restarts etcd, and so does every later change.

The defaults of --claim-after, --on-stop and --on-loss apply to the first installation only.
An https arbiter gets /etc/twok/arbiter-ca.crt and /etc/twok/arbiter-token, if they exist. AWS_*,
KUBECONFIG and the variables for a proxy are taken from this command's environment. etcd does not
get them.
`,
		defaults: map[string]string{"on-stop": "hand-over", "on-loss": "stop",
			"claim-after": "5s; more if etcd's election timeout is above 1s"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				&cli.StringFlag{Name: "arbiter-ca-file", Usage: "`FILE` with the arbiter's CA"},
				&cli.StringFlag{Name: "arbiter-token-file", Usage: "`FILE` with the arbiter's token"},
				&cli.StringFlag{Name: "arbiter-user", Usage: "`NAME` of a user of the arbiter"},
				&cli.StringFlag{Name: "arbiter-password-file", Usage: "`FILE` with that user's password"},
				&cli.StringFlag{Name: "arbiter-cert-file", Usage: "`FILE` with a certificate for the arbiter"},
				&cli.StringFlag{Name: "arbiter-key-file", Usage: "`FILE` with its key"},
			}
		},
		plan: planAgent, check: checkAgent, ready: agentReady, removal: agentRemoval,
	}
}

func planAgent(in *installation) (err error) {
	if in.get("arbiter") == "" {
		return nil // the caller names the missing flag, before anybody looks for etcd
	}
	if err := in.arbiterAccess(); err != nil {
		return err
	}
	var dataDir string
	if in.NArg() > 0 {
		dataDir, err = planSupervise(in)
	} else {
		dataDir, err = planSignal(in)
	}
	if err != nil {
		return err
	}
	writes := []string{dataDir}
	if trace := in.get("trace"); trace != "" {
		writes, in.Dirs = append(writes, filepath.Dir(trace)), append(in.Dirs, filepath.Dir(trace))
	}
	in.Unit.Set("ReadWritePaths", systemd.Words(writes...))
	in.Unit.Reveal(writes...)
	return in.recommend()
}

// recommend gives a first installation the settings of the shipped agent.env, but for its examples
// of addresses and files.
func (in *installation) recommend() error {
	if _, err := os.Stat(in.kind.settings); err == nil {
		return nil
	}
	shipped, err := systemd.ShippedSettings("systemd/agent.env")
	if err != nil {
		return err
	}
	for _, f := range agentCommand().Flags {
		name := f.Names()[0]
		value := shipped.Get(envName(name))
		if value == "" || strings.Contains(value, "/") || in.IsSet(name) {
			continue
		}
		// The shipped claim-after is meant for etcd's default election timeout of a second.
		if d, err := time.ParseDuration(value); err == nil && name == "claim-after" {
			value = min(time.Duration(max(1, in.election.Seconds())*float64(d)), in.Duration(name)).String()
		}
		in.byDefault(name, value)
	}
	return nil
}

// arbiterAccess adds what the arbiter's store needs beside the flags.
func (in *installation) arbiterAccess() (err error) {
	scheme, _, _ := strings.Cut(strings.ToLower(in.get("arbiter")), "://")
	for _, v := range slices.Sorted(slices.Values(os.Environ())) {
		name, value, _ := strings.Cut(v, "=")
		if etcdsettings.IsProxy(name) || scheme == "s3" && strings.HasPrefix(name, "AWS_") ||
			scheme == "configmap" && name == "KUBECONFIG" {
			err = errors.Join(err, in.give(name, value))
		}
	}
	for _, flag := range []string{"arbiter-ca-file", "arbiter-token-file"} {
		path := in.kind.copyPath(envName(flag))
		_, missing := os.Stat(path)
		login := flag == "arbiter-token-file" && in.get("arbiter-user") != ""
		if scheme == "https" && missing == nil && !in.IsSet(flag) && !login {
			in.byDefault(flag, path)
		}
	}
	return err
}

// planSignal plans the agent beside an etcd that runs, and returns etcd's data directory.
func planSignal(in *installation) (string, error) {
	supervising, err := installedUnit(superviseUnit)
	if err != nil {
		return "", err
	}
	etcd, err := in.findEtcd()
	if supervising != nil || etcd.Unit == superviseUnit {
		return "", ui.Hint(ui.UsageError("the agent supervises etcd here, in %s", superviseUnit),
			"give etcd's command after -- again, or run `twok service remove agent` first")
	}
	if errors.Is(err, etcdprocess.ErrNotRunning) {
		return planWithoutEtcd(in)
	}
	if err != nil {
		return "", etcdsettings.Explain(err)
	}
	if in.User, err = systemd.AccountOf(etcd.PID); err != nil {
		return "", fmt.Errorf("etcd's user: %w", err)
	}
	// The unit lets the agent write this directory alone. With its name the agent also finds its
	// state file while etcd is down.
	in.byDefault("data-dir", etcd.DataDir)
	in.fitTo(etcd)
	return etcd.DataDir, in.addDropIn(etcd.Unit, etcd.DataDir)
}

// findEtcd finds the etcd that runs here. Its Unit is empty unless that unit has started it.
func (in *installation) findEtcd() (etcdprocess.Local, error) {
	etcd, err := etcdprocess.FindLocal(in.Context.Context, in.get("data-dir"))
	if err != nil || etcd.Unit == "" || etcd.Unit == superviseUnit {
		return etcd, err
	}
	s, err := systemd.Show(in.Context.Context, etcd.Unit)
	if err != nil {
		return etcd, err
	}
	runs, err := s.Runs(etcd.PID)
	if !runs {
		etcd.Unit = ""
	}
	return etcd, err
}

// planWithoutEtcd plans for a member whose etcd is down, as is one that has to rejoin.
func planWithoutEtcd(in *installation) (dataDir string, err error) {
	if dataDir = in.get("data-dir"); dataDir == "" || !in.Bool("skip-check") && !in.Bool("print") {
		return "", ui.Hint(errors.New("no etcd runs on this machine, or none on that data directory"),
			"start etcd; if its member has to rejoin first, give --data-dir and --skip-check")
	}
	if in.User, err = systemd.OwnerOf(dataDir); err != nil {
		return "", ui.Hint(err, "--data-dir is etcd's data directory")
	}
	unit, err := etcdUnitAtRest(in.Context.Context)
	if err != nil {
		return "", err
	}
	return dataDir, in.addDropIn(unit, dataDir)
}

// etcdUnitAtRest is the unit that has the drop-in, or else etcd.service if that exists.
func etcdUnitAtRest(ctx context.Context) (string, error) {
	if found := dropIns(); len(found) > 0 {
		return strings.TrimSuffix(filepath.Base(filepath.Dir(found[0])), ".d"), nil
	}
	if !systemd.Booted() {
		return "", nil
	}
	if s, err := systemd.Show(ctx, "etcd.service"); err != nil || !s.Loaded {
		return "", err
	}
	return "etcd.service", nil
}

// dropIns are the drop-ins that twok has given to units of etcd.
func dropIns() []string {
	found, _ := filepath.Glob(systemd.UnitDir + "/*.service.d/" + etcdDropIn) // the pattern is valid
	return found
}

// addDropIn gives etcd's unit its hooks. An etcd without a unit, such as one in a pod, has none.
func (in *installation) addDropIn(etcdUnit, dataDir string) error {
	if etcdUnit == "" {
		in.Unit.Set("Environment")
		return nil
	}
	text, err := in.shippedDropIn("etcd.service.d/"+etcdDropIn, dataDir)
	if err != nil {
		return err
	}
	if in.get("on-stop") == "stop" {
		text.Set("ExecStop")
	}
	// Without Type=notify the start of the unit promises nothing, and must not wait.
	if s, err := systemd.Show(in.Context.Context, etcdUnit); err != nil || !s.Notifies {
		text.Set("ExecStartPost")
	}
	in.Unit.Rename("etcd.service", etcdUnit)
	in.putDropIn(etcdUnit, text)
	return nil
}

// shippedDropIn is a file of deploy/systemd, for this data directory.
func (in *installation) shippedDropIn(name, dataDir string) (*systemd.Unit, error) {
	text, err := systemd.Shipped("systemd/"+name, in.Program)
	if err == nil {
		text.Replace("--data-dir /var/lib/etcd", systemd.Command("--data-dir", dataDir))
	}
	return text, err
}

func (in *installation) putDropIn(etcdUnit string, text *systemd.Unit) {
	path := filepath.Join(systemd.UnitDir, etcdUnit+".d", etcdDropIn)
	in.DropIns = append(in.DropIns, systemd.File{Path: path, Data: []byte(text.String())})
}

// fitTo lets the unit see etcd's files, and notes etcd's timing.
func (in *installation) fitTo(etcd etcdprocess.Local) {
	e := etcdsettings.Of(etcd)
	in.election = e.Election
	for _, t := range []etcdprocess.TLS{e.Client.TLS, e.Peer.TLS} {
		in.Unit.Reveal(t.Cert, t.Key, t.ClientCert, t.ClientKey, t.CA)
	}
	in.Unit.Reveal(etcd.Path(etcd.Flags.ConfigFile))
}

// checkAgent runs twok agent --check, and overlooks what the drop-in is about to put right.
func checkAgent(in *installation, trial *systemd.Trial) error {
	args := append([]string{"agent", "--check", "--json", "--"}, in.command...)
	out, err := in.runCheck(trial, args...)
	var report struct {
		Taken  []etcdsettings.Setting `json:"taken"`
		Checks []check.Result         `json:"checks"`
	}
	if jerr := json.Unmarshal([]byte(out), &report); jerr != nil {
		return cmp.Or(err, fmt.Errorf("the result of the check: %w", jerr))
	}
	for i, r := range report.Checks {
		mended := r.Name == "etcd-restart" || r.Name == "start-limit" ||
			r.Name == "etcd-environment" && r.State == check.Refused
		if len(in.DropIns) > 0 && mended {
			report.Checks[i].State = check.OK
		}
	}
	w := in.App.ErrWriter
	if err := errors.Join(etcdsettings.Show(w, report.Taken), preflight.Show(w, report.Checks)); err != nil {
		return err
	}
	if refused := check.Names(report.Checks, check.Refused); len(refused) > 0 {
		err := fmt.Errorf("nothing was installed: the check refuses: %s", strings.Join(refused, ", "))
		return ui.Hint(err,
			"docs/operations.md#check-"+refused[0]+" explains the first one; --skip-check installs anyway")
	}
	return nil
}

func agentStatus(ctx context.Context, listen string) (st agent.Status, healthy bool, err error) {
	code, body, err := getLocal(ctx, listen, "/health")
	if err == nil {
		err = json.Unmarshal(body, &st)
	}
	return st, code == http.StatusOK, err
}

func agentReady(in *installation, ctx context.Context) (string, bool) {
	listen := in.get("health-listen")
	st, healthy, err := agentStatus(ctx, listen)
	if err != nil {
		return "an answer at " + listen, false
	}
	return judgeAgent(st, healthy)
}

// judgeAgent says whether an agent has come as far as it can by itself.
func judgeAgent(st agent.Status, healthy bool) (string, bool) {
	unpaired := st.Reason == failover.RecordMissing.String() ||
		st.Reason == failover.TokenMissing.String()
	switch {
	case healthy && st.Armed:
		return "armed. The pair is protected when the agents of both members are armed.", true
	case healthy:
		return "this member leads alone (" + st.Reason + ")", true
	case st.Reason == "mode-observe" || st.Reason == "mode-off":
		return "not armed, because its mode is " + st.Mode, true
	case unpaired && st.Role == failover.Following.String():
		return "not armed yet. Install the agent at the other member, which leads, " +
			"and both are armed.", true
	case len(st.Warnings) > 0:
		return "these checks to pass: " + strings.Join(st.Warnings, ", "), false
	case st.Reason == failover.StoreNotTried.String():
		return "the probe of the arbiter's store", false
	case st.WaitingFor == st.Reason:
		return fmt.Sprintf("the end of %s: %s", st.Reason, st.Remedy), false
	}
	return st.WaitingFor, false
}

// agentRemoval refuses while this member needs its agent, and gives a supervised etcd back to its
// own unit.
func agentRemoval(c *cli.Context, settings *systemd.Settings, r *systemd.Removal) error {
	r.DropIns = dropIns()
	// An agent that does not answer holds nothing back.
	st, _, err := agentStatus(c.Context, agentService().value(settings, "health-listen"))
	atRest := []string{failover.Following.String(), failover.Leading.String(),
		failover.Starting.String()}
	if err == nil && !slices.Contains(atRest, st.Role) && !c.Bool("yes") {
		return ui.Hint(fmt.Errorf("the pair needs this agent now: its role is %s", st.Role),
			"wait until `twok status` shows both members; or give --yes, "+
				"and if the role is fenced stop etcd's unit first")
	}
	supervising, err := installedUnit(superviseUnit)
	if err != nil || supervising == nil {
		return err
	}
	r.Units = append(r.Units, superviseUnit)
	former, err := systemd.Show(c.Context, cmp.Or(supervising.Get("Conflicts"), "etcd.service"))
	switch {
	case err != nil:
		return err
	case former.Loaded:
		r.Restore = cmp.Or(supervising.Get("Conflicts"), "etcd.service")
	case !c.Bool("yes"):
		return ui.Hint(fmt.Errorf("%s runs etcd, and there is no other unit to run it", superviseUnit),
			"give --yes to stop etcd too")
	}
	return nil
}
