package install

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"

	"twok/arbiter/httpcas"
	"twok/internal/authority"
	"twok/internal/certfile"
	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/redact"
	"twok/internal/ui"
)

// join takes the arbiter's URL, its CA and its token from a join token.
func (in *installation) join(ctx context.Context) error {
	for _, flag := range []string{
		"arbiter-ca-file", "arbiter-token-file", "arbiter-user", "arbiter-password-file",
	} {
		if in.isGiven(flag) && in.get(flag) != "" {
			return ui.UsageError(
				"a join token already contains the arbiter's CA and bearer token: omit --%s", flag)
		}
		in.Settings.Set(setting.Variable(flag), "")
	}
	text, err := in.options.JoinToken(ctx)
	if err != nil {
		return err
	}
	token, err := parseJoinToken(text)
	if err != nil {
		return err
	}
	// A stored URL has the pair's own name, or another way to the same server.
	in.setDefault("arbiter", token.url+in.options.RecordSuffix)
	record, err := url.Parse(in.get("arbiter"))
	if err != nil || record.Scheme != "https" {
		return ui.Hint(ui.UsageError("the join token is not for the arbiter %s",
			redact.URLs(in.get("arbiter"))), "set --arbiter "+ui.Printable(token.url))
	}
	if name := strings.Trim(record.Path, "/"); !httpcas.MayAllow(token.secret, name) {
		return ui.Hint(ui.UsageError("the join token does not open the record %q", name),
			"run `twok service install arbiter --join-token-for "+ui.ShellWord(name)+
				"` on the arbiter's machine, and use the join token that it prints")
	}
	former, hadCA, err := in.formerArbiter(token)
	if err != nil {
		return err
	}
	ca, err := token.fetchCA(ctx, record)
	named, parseErr := url.Parse(token.url)
	mayHaveMoved := parseErr == nil && named.Host != record.Host && !in.isGiven("arbiter")
	if err != nil && mayHaveMoved {
		fmt.Fprintf(in.options.Log,
			"switching to the join token's address, %s, because the previous one, %s, has failed: %s\n",
			ui.Printable(named.Host), record.Host, ui.OneLine(err.Error()))
		record.Host = named.Host
		in.Settings.Set(setting.Variable("arbiter"), record.String())
		ca, err = token.fetchCA(ctx, record)
	}
	if err != nil {
		return ui.Hint(fmt.Errorf("nothing was installed: the arbiter at %s: %w", record.Host, err),
			joinHint(err, record))
	}
	switch {
	case former == "", !in.service.IsInstalled() && !IsSupervising():
	case !hadCA:
		in.move = toNewArbiter
		if err := in.keepFormerArbiter(); err != nil {
			return err
		}
	case path.Base(former) == path.Base(record.String()): // another name may be mistyped
		in.move = toSameArbiter
	}
	in.addFile("arbiter-ca-file", systemd.File{Data: ca, Secrecy: systemd.Public})
	in.addFile("arbiter-token-file",
		systemd.File{Data: []byte(token.secret + "\n"), Secrecy: systemd.Secret})
	return nil
}

// formerArbiter returns the installed agent's URL, and whether it trusts the token's CA.
func (in *installation) formerArbiter(token joinToken) (url string, hadCA bool, err error) {
	url, urlErr := in.service.Setting("arbiter")
	file, fileErr := in.service.Setting("arbiter-ca-file")
	pem, _ := certfile.ReadPEM(file) // a CA that is gone is not the token's
	ca := authority.FirstCertificate(pem)
	return url, ca != nil && authority.PublicKeyHash(ca) == token.caHash, cmp.Or(urlErr, fileErr)
}

const printsToken = "`twok service install arbiter --join-token-for " + firstRecord + "`, " +
	"or with the pair's own name, prints the current join token on the arbiter's machine"

// joinHint says what to do if the server of a record did not prove to be the token's.
func joinHint(err error, record *url.URL) string {
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "its certificate does not include this address, which can happen behind NAT: run `twok " +
			"service install arbiter --host " + record.Hostname() +
			"` on the arbiter's machine, then run this command again"
	}
	if _, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		return "check this machine's clock; `twok service install arbiter` renews the certificate"
	}
	if errors.Is(err, errOtherCA) {
		return "either the token is outdated, and " + printsToken + "; or a proxy terminates TLS, and " +
			"a join token accepts only the arbiter's own certificate: let the proxy pass TCP through, " +
			"or set --arbiter, --arbiter-token-file and the proxy's --arbiter-ca-file instead of --join"
	}
	return "this machine must be able to reach that port. If the arbiter has a different address " +
		"from here, for example behind NAT, run `twok service install arbiter --host ADDRESS " +
		"--join-token-for NAME` on its machine and use the token that it prints; --arbiter sets a " +
		"different port"
}

// addFile gives a setting a file beside the settings.
func (in *installation) addFile(flag string, f systemd.File) {
	f.Path = in.service.copyPath(setting.Variable(flag))
	in.Settings.Set(setting.Variable(flag), f.Path)
	in.Files = append(in.Files, f)
}
