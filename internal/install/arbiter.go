package install

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"

	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// The defaults of the arbiter's service, which differ from those of its command.
const (
	ArbiterListen  = "0.0.0.0:7379"
	ArbiterDataDir = "/var/lib/twok-arbiter"
)

const (
	arbiterDir   = "/etc/twok-arbiter"
	arbiterCA    = arbiterDir + "/ca.pem"
	arbiterCAKey = arbiterDir + "/ca-key.pem"
	arbiterCert  = arbiterDir + "/cert.pem"
	arbiterKey   = arbiterDir + "/key.pem"
	arbiterToken = arbiterDir + "/token"
	// arbiterClients is what the shipped unit admits clients by.
	arbiterClients = arbiterDir + "/client-ca.pem"
)

// Arbiter is the service of twok arbiter serve.
func Arbiter() Service {
	return Service{Name: "arbiter", unit: "arbiters/twok-arbiter.service", prefix: "serve-",
		SettingsFile: arbiterDir + "/arbiter.env",
		plan:         planArbiter, check: checkArbiter, ready: arbiterReady,
		planRemoval: planArbiterRemoval}
}

func planArbiterRemoval(_ context.Context, o RemoveOptions,
	_ *systemd.Settings, r *systemd.Removal) error {
	if o.Purge {
		r.Files = []string{arbiterToken, arbiterKey, arbiterCert, arbiterCAKey, arbiterCA}
	}
	return nil
}

func planArbiter(_ context.Context, in *installation) error {
	in.setDefault("listen", ArbiterListen)
	in.setDefault("dir", ArbiterDataDir)
	_, port, err := net.SplitHostPort(in.get("listen"))
	if n, perr := net.LookupPort("tcp", port); err != nil || perr != nil || n == 0 {
		return ui.UsageError("--listen is %q: it must be HOST:PORT, with a fixed port", in.get("listen"))
	} else if n < 1024 {
		in.Unit.Set("CapabilityBoundingSet", "CAP_NET_BIND_SERVICE")
		in.Unit.Set("AmbientCapabilities", "CAP_NET_BIND_SERVICE")
	}
	in.Dirs = append(in.Dirs, in.get("dir"))
	in.Unit.Set("ExecStart", systemd.Command(in.Program, "arbiter", "serve"))
	in.Unit.Set("ReadWritePaths", systemd.Words(in.get("dir")))
	in.Unit.AllowPaths(in.get("dir"))
	if err := in.admitMembers(); err != nil {
		return err
	}
	hosts, ca, err := in.serverCertificate()
	if err != nil {
		return err
	}
	return in.sayMemberSteps(hosts[0], port, ca)
}

// admitMembers makes a token, unless the server has another way to know its clients.
func (in *installation) admitMembers() error {
	if in.get("tokens-file")+in.get("users-file")+in.get("access-file")+in.get("client-ca") == "" {
		if _, err := os.Stat(arbiterClients); err == nil {
			in.setDefault("client-ca", arbiterClients)
		} else {
			in.setDefault("tokens-file", arbiterToken)
		}
	}
	if _, err := os.Stat(arbiterToken); in.get("tokens-file") != arbiterToken || err == nil {
		return nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return settingsError(err)
	}
	in.Files = append(in.Files,
		systemd.File{Path: arbiterToken, Data: []byte(rand.Text() + "\n"), Secrecy: systemd.Secret})
	return nil
}

// checkArbiter starts a server with these certificates and accounts on a port and a directory of
// its own, and tries whether the real address is free.
func checkArbiter(ctx context.Context, in *installation, trial *systemd.Trial) error {
	serverCtx, stop := context.WithCancel(ctx)
	defer stop()
	var stderr strings.Builder
	cmd := trial.Command(serverCtx, []string{ui.ChildVariable}, "/", "arbiter", "serve", "--json",
		"--listen", "127.0.0.1:0", "--dir", trial.Scratch)
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return in.checkError(ctx, trial, err, "")
	}
	serves := bufio.NewScanner(out).Scan()
	if serves {
		stop()
	}
	if err := cmd.Wait(); !serves {
		err = cmp.Or(err, errors.New("the server exited immediately"))
		return in.checkError(ctx, trial, err, stderr.String())
	}
	if s, err := systemd.Show(ctx, in.Name); err != nil || s.PID != 0 {
		return err // the address may be its own
	}
	l, err := net.Listen("tcp", in.get("listen"))
	if err != nil {
		return ui.Hint(fmt.Errorf("nothing was installed: %w", err),
			"stop the process that listens there, or set a different --listen")
	}
	return l.Close()
}

// arbiterReady asks in plain text, which a server with TLS answers with 400, whatever it wants of
// its clients.
func arbiterReady(ctx context.Context, in *installation) (string, bool) {
	if _, _, err := getLocal(ctx, in.get("listen"), "/"); err != nil {
		return "a response from " + in.get("listen"), false
	}
	return "serving at " + in.get("listen"), true
}
