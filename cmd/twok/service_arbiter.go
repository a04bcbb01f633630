package main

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
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/certfile"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

const (
	hostFlag      = "host"
	arbiterListen = "0.0.0.0:7379"
	arbiterData   = "/var/lib/twok-arbiter"

	arbiterDir   = "/etc/twok-arbiter"
	arbiterCA    = arbiterDir + "/ca.pem"
	arbiterCAKey = arbiterDir + "/ca-key.pem"
	arbiterCert  = arbiterDir + "/cert.pem"
	arbiterKey   = arbiterDir + "/key.pem"
	arbiterToken = arbiterDir + "/token"
	// arbiterClients is what the shipped unit admits clients by.
	arbiterClients = arbiterDir + "/client-ca.pem"
)

func arbiterService() serviceKind {
	return serviceKind{
		name: "arbiter", unit: "arbiters/twok-arbiter.service", settings: arbiterDir + "/arbiter.env",
		command: func() *cli.Command {
			c := arbiterServeCommand()
			listen := flagNamed(c, "listen").(*cli.StringFlag)
			listen.Value, listen.Usage = arbiterListen, "`ADDRESS` to listen on"
			flagNamed(c, "dir").(*cli.StringFlag).Value = arbiterData
			return c
		},
		example: "--host arbiter.example",
		about: `
Unless others are given, it makes a CA, a certificate and a token, and prints what to run at the
two members. A new --host gets a new certificate from the same CA, so the members need no change.
Run it again to renew that certificate, and the CA, in their last 90 days or after they expired.
`,
		flags: func() []cli.Flag {
			return []cli.Flag{&cli.StringSliceFlag{Name: hostFlag, DefaultText: "this machine's name",
				Usage: "`NAME` or IP address by which the members reach this machine; may be repeated"}}
		},
		plan: planArbiter, check: checkArbiter, ready: arbiterReady,
		removal: func(c *cli.Context, _ *systemd.Settings, r *systemd.Removal) error {
			if c.Bool("purge") {
				r.Files = []string{arbiterToken, arbiterKey, arbiterCert, arbiterCAKey, arbiterCA}
			}
			return nil
		},
	}
}

func planArbiter(in *installation) error {
	in.byDefault("listen", arbiterListen)
	in.byDefault("dir", arbiterData)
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
	in.Unit.Reveal(in.get("dir"))
	if err := in.admitMembers(); err != nil {
		return err
	}
	hosts, ca, err := in.serverCertificate()
	if err != nil {
		return err
	}
	in.next = append(in.next,
		memberSteps(hosts[0], port, ca, in.get("tokens-file") == arbiterToken)...)
	return nil
}

// admitMembers makes a token, unless the server has another way to know its clients.
func (in *installation) admitMembers() error {
	if in.get("tokens-file")+in.get("users-file")+in.get("access-file")+in.get("client-ca") == "" {
		if _, err := os.Stat(arbiterClients); err == nil {
			in.byDefault("client-ca", arbiterClients)
		} else {
			in.byDefault("tokens-file", arbiterToken)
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

var hostName = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_.-]*[a-z0-9])?$`)

// serverCertificate makes the certificate, unless one was given, or there is one for these hosts
// that is far from its end. It returns the hosts, the preferred one first, and the file that the
// members have to trust.
func (in *installation) serverCertificate() (hosts []string, ca string, err error) {
	for _, host := range in.StringSlice(hostFlag) {
		host = strings.ToLower(strings.Trim(host, " []."))
		if ip := net.ParseIP(host); ip != nil {
			host = ip.String()
		} else if !hostName.MatchString(host) {
			return nil, "", ui.Hint(ui.UsageError("--host %q is neither a name nor an IP address", host),
				"give it without scheme and port; the port belongs to --listen")
		}
		hosts = append(hosts, host)
	}
	if in.get("cert")+in.get("key") == "" {
		in.byDefault("cert", arbiterCert)
		in.byDefault("key", arbiterKey)
	}
	authority, err := readKeyPair(arbiterCA, arbiterCAKey)
	if err != nil {
		return nil, "", err
	}
	pair, err := readKeyPair(in.get("cert"), in.get("key"))
	if err != nil {
		return nil, "", err
	}
	has, unusable := pair.Hosts()
	if len(hosts) == 0 && len(has) == 0 {
		name, err := os.Hostname()
		if err != nil {
			return nil, "", ui.Hint(err, "give --host")
		}
		hosts = []string{strings.ToLower(name)}
	}
	lacks := slices.ContainsFunc(hosts, func(h string) bool { return !slices.Contains(has, h) })
	for _, host := range has {
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	end, expiring := pair.Expiring(time.Now())
	_, caExpiring := authority.Expiring(time.Now())
	given, handMade := in.get("cert") != arbiterCert, !authority.MayReplace(pair)
	if expiring && (given || handMade) {
		in.next = append(in.next, "", fmt.Sprintf("%s is valid until %s. twok has not made it, "+
			"so renew it yourself.", in.get("cert"), end.Format(time.DateOnly)))
	}
	switch {
	case given:
		return hosts, "", nil
	case handMade:
		return hosts, arbiterCert, nil
	case unusable == nil && !lacks && !expiring && !caExpiring:
		return hosts, arbiterCA, nil
	}
	return hosts, arbiterCA, in.issue(authority, hosts)
}

// issue adds a new certificate to the plan, and a CA if there is none or it is near its end.
func (in *installation) issue(authority systemd.KeyPair, hosts []string) (err error) {
	if authority.Key == nil {
		if authority, err = systemd.NewAuthority(time.Now()); err != nil {
			return err
		}
		in.Files = append(in.Files, systemd.File{Path: arbiterCA, Data: authority.Cert},
			systemd.File{Path: arbiterCAKey, Data: authority.Key, Secrecy: systemd.RootOnly})
	}
	if end, expiring := authority.Expiring(time.Now()); expiring {
		if authority, err = authority.Renew(time.Now()); err != nil {
			return ui.Hint(fmt.Errorf("%s: %w", arbiterCA, err),
				"replace it, or remove it with its key and "+arbiterCert+" to get a new CA")
		}
		in.Files = append(in.Files, systemd.File{Path: arbiterCA, Data: authority.Cert})
		in.next = append(in.next, "", fmt.Sprintf("The CA is renewed. Copy %s to both members as "+
			"below, because their copy is valid only until %s.", arbiterCA, end.Format(time.DateOnly)))
	}
	pair, err := authority.Issue(hosts)
	if err != nil {
		return fmt.Errorf("%s, %s: %w", arbiterCA, arbiterCAKey, err)
	}
	in.Files = append(in.Files, systemd.File{Path: arbiterKey, Data: pair.Key, Secrecy: systemd.Key},
		systemd.File{Path: arbiterCert, Data: pair.Cert})
	return nil
}

// readKeyPair leaves a part nil whose file is missing.
func readKeyPair(cert, key string) (p systemd.KeyPair, err error) {
	if p.Cert, err = certfile.ReadPEM(cert); err == nil || errors.Is(err, fs.ErrNotExist) {
		p.Key, err = certfile.ReadPEM(key)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return p, err
}

// memberSteps are the commands for the two members. They copy the token, so that it is not printed.
func memberSteps(host, port, ca string, token bool) []string {
	agent := agentService()
	from := strings.TrimSuffix(net.JoinHostPort(host, "0"), "0") // IPv6 in brackets, as scp wants it
	steps := []string{"", "Run this as root at both members, which must reach port " + port + " here:",
		"", "  mkdir -p " + filepath.Dir(agent.settings)}
	if ca != "" {
		steps = append(steps, "  scp "+from+ca+" "+agent.copyPath("TWOK_ARBITER_CA_FILE"))
	}
	if token {
		steps = append(steps, "  scp "+from+arbiterToken+" "+agent.copyPath("TWOK_ARBITER_TOKEN_FILE"))
	}
	steps = append(steps, "  twok service install agent --arbiter https://"+from+port+"/my-pair",
		"", "Give each pair a name of its own in place of my-pair.")
	if ca == "" || !token {
		steps = append(steps, "Add the flags for your own CA and credentials: "+
			"see `twok help service install agent`.")
	}
	return steps
}

// checkArbiter starts a server with these certificates and accounts on a port and a directory of
// its own, and tries whether the real address is free.
func checkArbiter(in *installation, trial *systemd.Trial) error {
	ctx, stop := context.WithCancel(in.Context.Context)
	defer stop()
	var said strings.Builder
	cmd := trial.Command(ctx, "arbiter", "serve", "--json",
		"--listen", "127.0.0.1:0", "--dir", trial.Scratch)
	cmd.Stderr = &said
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return in.checkError(err, ui.ExitError, "")
	}
	serves := bufio.NewScanner(out).Scan()
	if serves {
		stop()
	}
	if err := cmd.Wait(); !serves {
		err = cmp.Or(err, errors.New("the server exited at once"))
		return in.checkError(err, cmd.ProcessState.ExitCode(), trial.Original(said.String()))
	}
	if s, err := systemd.Show(in.Context.Context, in.Name); err != nil || s.PID != 0 {
		return err // the address may be its own
	}
	l, err := net.Listen("tcp", in.get("listen"))
	if err != nil {
		return ui.Hint(fmt.Errorf("nothing was installed: %w", err),
			"stop what listens there, or give another --listen")
	}
	return l.Close()
}

// arbiterReady asks in plain text, which a server with TLS answers with 400, whatever it wants of
// its clients.
func arbiterReady(in *installation, ctx context.Context) (string, bool) {
	if _, _, err := getLocal(ctx, in.get("listen"), "/"); err != nil {
		return "an answer at " + in.get("listen"), false
	}
	return "it serves at " + in.get("listen"), true
}
