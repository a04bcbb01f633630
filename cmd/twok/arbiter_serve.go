package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"twok/arbiter/httpcas"
	"twok/internal/certfile"
	"twok/internal/daemon/setting"
	"twok/internal/pair/backup/objects/hosted"
	"twok/internal/ui"
)

const exitInUse = 3 // of serve: directory or address taken

const defaultBackupQuota = 10e9

func arbiterServeCommand() *cli.Command {
	return newServeCommand(&serveOptions{listen: "127.0.0.1:7379"})
}

// newServeCommand takes the defaults as an argument, because the service has other ones.
func newServeCommand(o *serveOptions) *cli.Command {
	o.backupQuota = defaultBackupQuota
	return newCommand(o, &cli.Command{
		Name:  "serve",
		Usage: "run the built-in arbiter at a third site",
		Description: `Stores the records of any number of pairs as files in DIR. Run it on a machine that
fails independently of both members. On SIGTERM or SIGINT, it completes in-flight requests and
exits.

A pair whose --backup is the URL of its record keeps its backups in DIR/backups. They leave 5 % of
the disk free for the records: at least 100 MB, and at most 5 GB.

Beyond loopback, the server needs TLS, and --client-ca, --users-file, --tokens-file or
--access-file. Without them it starts only with --insecure. Certificates, CAs and accounts are
reloaded when their files change. Agents read their credentials from TWOK_ARBITER_*; see
"twok arbiter --help".

Exit codes:
0   stopped by a signal
1   any other error
2   usage error
3   the directory or the address is in use by another process`,
	})
}

type serveOptions struct {
	listen, dir                       string
	cert, key, clientCA               string
	usersFile, tokensFile, accessFile string
	insecure, json                    bool
	backupQuota                       int64
}

func (o *serveOptions) settings() setting.Set {
	return setting.Set{
		setting.Text(&o.listen, "listen", "`ADDRESS` to listen on; port 0 picks a free port"),
		setting.Text(&o.dir, "dir", "`DIR` for the records, created if needed").Required(),
		setting.Text(&o.cert, "cert", "serve TLS with this certificate `FILE`"),
		setting.Text(&o.key, "key", "private key `FILE` for --cert"),
		setting.Text(&o.clientCA, "client-ca",
			"require client certificates signed by a CA in this `FILE`"),
		setting.Text(&o.usersFile, "users-file",
			"require a login from this `FILE`, one USER:PASSWORD per line"),
		setting.Text(&o.tokensFile, "tokens-file",
			"require a bearer token from this `FILE`, one per line"),
		setting.Text(&o.accessFile, "access-file", "`FILE` of accounts limited to specific records, "+
			"with lines 'NAME,… token TOKEN' and 'NAME,… user USER:PASSWORD'"),
		setting.Parsed(&o.backupQuota, "backup-quota",
			"`SIZE` of the backups that each pair may keep here; 0 refuses backups",
			parseSize, formatSize),
		setting.Bool(&o.insecure, "insecure",
			"beyond loopback, allow anonymous clients, and secrets over plain HTTP"),
		setting.Bool(&o.json, "json",
			"print one JSON object {url, listen, dir, pid, leftovers, damaged} when ready"),
	}
}

func parseSize(text string) (int64, error) {
	size, err := humanize.ParseBytes(text)
	if err != nil || size > math.MaxInt64 {
		return 0, errors.New("use a size such as 500MB or 10GB")
	}
	return int64(size), nil
}

// formatSize does not round, because the installer stores the text.
func formatSize(size int64) string {
	short := strings.ReplaceAll(humanize.Bytes(uint64(size)), " ", "")
	if again, err := parseSize(short); err == nil && again == size {
		return short
	}
	return strconv.FormatInt(size, 10)
}

func (o *serveOptions) run(c *cli.Context) error {
	ctx := c.Context
	tlsConfig, err := o.tlsConfig(c.App.ErrWriter)
	if err != nil {
		return ui.WithCode(err, ui.ExitUsage)
	}
	var accounts *httpcas.Accounts
	if o.usersFile+o.tokensFile+o.accessFile != "" {
		accounts, err = httpcas.NewLimitedAccounts(o.usersFile, o.tokensFile, o.accessFile)
		if err != nil {
			return ui.Hint(ui.WithCode(err, ui.ExitUsage),
				"--users-file has one USER:PASSWORD per line, --tokens-file one token per line, "+
					"--access-file lines such as: my-pair token TOKEN")
		}
	}
	if err := o.refuseOpenAccess(accounts == nil && o.clientCA == ""); err != nil {
		return err
	}
	dir, err := filepath.Abs(o.dir)
	if err != nil {
		return fmt.Errorf("--dir %s: %w", o.dir, err)
	}
	s, err := httpcas.NewServer(dir)
	if errors.Is(err, httpcas.ErrLocked) {
		return ui.Hint(ui.WithCode(err, exitInUse),
			"only one arbiter can serve a directory; choose another --dir, or use the running arbiter")
	}
	if err != nil {
		return ui.Hint(err, "check --dir: it must be a directory that this user can write")
	}
	l, err := net.Listen("tcp", o.listen)
	if err != nil {
		err = errors.Join(fmt.Errorf("listen on %s: %w", o.listen, err), s.Close())
		if errors.Is(err, syscall.EADDRINUSE) {
			return ui.Hint(ui.WithCode(err, exitInUse),
				"choose another --listen address; port 0 picks a free one")
		}
		return ui.Hint(err, "--listen must be HOST:PORT with an address of this machine")
	}
	s.Require(accounts)
	s.HandleBackups(hosted.Handler(ctx, dir, o.backupQuota))
	scheme := "http"
	if tlsConfig != nil {
		scheme = "https"
		l = tls.NewListener(l, tlsConfig)
	}
	if err := o.announce(c, dir, scheme, l.Addr(), s); err != nil {
		return errors.Join(err, l.Close(), s.Close())
	}
	err = s.Serve(ctx, l, 10*time.Second, log.New(c.App.ErrWriter, "twok: ", 0))
	if err == nil || errors.Is(err, context.Canceled) {
		fmt.Fprintln(c.App.ErrWriter, "twok: the arbiter stopped")
		return nil
	}
	return err
}

// refuseOpenAccess comes before the listener, so that the port is never open.
func (o *serveOptions) refuseOpenAccess(anonymous bool) error {
	addr, err := net.ResolveTCPAddr("tcp", o.listen)
	switch {
	case err != nil, addr.IP.IsLoopback(), o.insecure: // the listener reports a bad address
	case anonymous:
		return ui.Hint(ui.UsageError("anyone who can reach %s could write every record", o.listen),
			"use `twok service install arbiter`, or pass --cert and --key with --tokens-file or "+
				"--client-ca; on a trusted network, pass --insecure (TWOK_SERVE_INSECURE=true)")
	case o.cert == "":
		return ui.Hint(ui.UsageError("secrets would reach %s over plain HTTP", o.listen),
			"pass --cert and --key; on a trusted network, or behind a proxy that terminates TLS, "+
				"pass --insecure (TWOK_SERVE_INSECURE=true)")
	}
	return nil
}

// announce prints the URL to use, once the listener accepts.
func (o *serveOptions) announce(c *cli.Context, dir, scheme string,
	addr net.Addr, s *httpcas.Server) error {
	url := fmt.Sprintf("%s://%s/", scheme, reachable(addr))
	for _, name := range s.Leftovers() {
		fmt.Fprintf(c.App.ErrWriter, "twok: %s is not a record (left by an interrupted write, "+
			"or an unrelated file); it is ignored\n", filepath.Join(dir, name))
	}
	for _, what := range s.Damaged() {
		fmt.Fprintf(c.App.ErrWriter, "twok: warning: %s\n", what)
	}
	if o.json {
		orEmpty := func(list []string) []string { return append([]string{}, list...) } // not null
		return json.NewEncoder(c.App.Writer).Encode(struct {
			URL       string   `json:"url"`
			Listen    string   `json:"listen"`
			Dir       string   `json:"dir"`
			PID       int      `json:"pid"`
			Leftovers []string `json:"leftovers"`
			Damaged   []string `json:"damaged"`
		}{url, addr.String(), dir, os.Getpid(), orEmpty(s.Leftovers()), orEmpty(s.Damaged())})
	}
	_, err := fmt.Fprintf(c.App.Writer, "serving %s\n%s\n", dir, agentAdvice(url, addr))
	return err
}

// agentAdvice says which --arbiter to give to the agents, which run on other machines.
func agentAdvice(url string, addr net.Addr) string {
	host := ""
	if t, ok := addr.(*net.TCPAddr); ok && t.IP.IsUnspecified() {
		host = "an address of this machine that both sites can reach instead of 127.0.0.1, and "
	}
	return fmt.Sprintf("use --arbiter %sNAME, with %sa NAME of your choice for each pair", url, host)
}

// reachable replaces "every address" by the loopback one.
func reachable(addr net.Addr) string {
	t, ok := addr.(*net.TCPAddr)
	if !ok || !t.IP.IsUnspecified() {
		return addr.String()
	}
	return fmt.Sprintf("127.0.0.1:%d", t.Port)
}

// tlsConfig is the configuration of --cert, --key and --client-ca; nil without them.
func (o *serveOptions) tlsConfig(stderr io.Writer) (*tls.Config, error) {
	switch {
	case o.cert == "" && o.key == "" && o.clientCA == "":
		return nil, nil
	case o.cert == "" || o.key == "":
		return nil, errors.New("TLS needs --cert and --key")
	}
	onError := func(err error) { fmt.Fprintf(stderr, "twok: warning: %v\n", err) }
	pair, err := certfile.NewPair(o.cert, o.key, onError)
	if err != nil {
		return nil, fmt.Errorf("--cert, --key: %w", err)
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12,
		NextProtos: []string{"http/1.1"}, GetCertificate: pair.ForServer}
	if o.clientCA != "" {
		a, err := certfile.NewAuthorities(o.clientCA, onError)
		if err != nil {
			return nil, fmt.Errorf("--client-ca: %w", err)
		}
		cfg.ClientCAs = a.Pool()
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
		base := cfg.Clone()
		cfg.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			current := base.Clone()
			current.ClientCAs = a.Pool()
			return current, nil
		}
	}
	return cfg, nil
}
