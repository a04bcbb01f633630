package install

import (
	"cmp"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"twok/arbiter/httpcas"
	"twok/internal/authority"
	"twok/internal/certfile"
	"twok/internal/install/systemd"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// firstRecord is the name for which a new arbiter prints a join token.
const firstRecord = "my-pair"

// sayMemberSteps says what to run at the two members. ca is the file that they have to trust, or
// empty if the installer does not know it.
func (in *installation) sayMemberSteps(host, port, ca string) error {
	name := cmp.Or(in.options.JoinTokenFor, firstRecord)
	record := "https://" + net.JoinHostPort(host, port) + "/" + name
	hasToken := in.get("tokens-file") == arbiterToken
	hasJoinToken := ca != "" && hasToken && in.get("client-ca") == ""
	isNew := slices.ContainsFunc(in.Files, func(f systemd.File) bool { return f.Path == arbiterToken })
	switch {
	case !hasJoinToken && in.options.JoinTokenFor != "":
		return ui.Hint(ui.UsageError("--join-token-for needs the installer's own CA and bearer token"),
			"omit the flag: the command then shows how to give the members their credentials")
	case hasJoinToken && !isNew && in.options.JoinTokenFor == "":
		in.next = append(in.next, "", "To print the join token of a pair, run this command with "+
			"--join-token-for "+firstRecord+", or with another name for each additional pair.")
		return nil
	}
	in.next = append(in.next, "",
		"Run this as root on both members, which must reach port "+port+" here:", "")
	if !hasJoinToken {
		in.next = append(in.next, copySteps(host, record, ca, hasToken)...)
		return nil
	}
	caPEM, caErr := in.planned(ca, certfile.ReadPEM)
	tokens, tokenErr := in.planned(arbiterToken, func(path string) ([]byte, error) {
		text, err := textfile.Read(path)
		return []byte(text), err
	})
	if err := errors.Join(caErr, tokenErr); err != nil && !in.dryRun { // which may not be root's
		return err
	}
	cert := authority.FirstCertificate(caPEM)
	secret := lastToken(string(tokens))
	if cert == nil || secret == "" {
		in.next = append(in.next, copySteps(host, record, ca, hasToken)...)
		return nil
	}
	secret, err := httpcas.ScopedToken(secret, name)
	if err != nil {
		return ui.UsageError("--join-token-for: %v", err)
	}
	in.joinToken = joinToken{url: record, caHash: authority.PublicKeyHash(cert),
		secret: secret}.encode()
	in.next = append(in.next, "  twok service install agent --join", "",
		"If you have only one etcd so far, run `twok pair init` on its machine instead.",
		"On the nodes of a kubeadm cluster, run `twok kubeadm install --join` instead.",
		"With the compose file, follow docs/docker.md instead. For each additional",
		"pair, get its own join token here with --join-token-for NAME.",
		"The command asks for this join token. It opens the record "+name+", so keep it secret:")
	return nil
}

// planned returns what a file will hold after the installation.
func (in *installation) planned(path string, read func(string) ([]byte, error)) ([]byte, error) {
	for _, f := range slices.Backward(in.Files) {
		if f.Path == path {
			return f.Data, nil
		}
	}
	return read(path)
}

// lastToken is the newest one, while a file has two because the token is being replaced.
func lastToken(tokens string) (token string) {
	for line := range strings.Lines(tokens) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			token = line
		}
	}
	return token
}

// copySteps are for a server with a certificate or accounts of the user's own.
func copySteps(host, record, ca string, hasToken bool) []string {
	agent := Agent()
	from := strings.TrimSuffix(net.JoinHostPort(host, "0"), "0") // IPv6 in brackets, as scp wants it
	steps := []string{"  mkdir -p " + filepath.Dir(agent.SettingsFile)}
	if ca != "" {
		steps = append(steps, "  scp "+from+ca+" "+agent.copyPath("TWOK_ARBITER_CA_FILE"))
	}
	install := "  twok service install agent --arbiter " + record
	if hasToken {
		token := agent.copyPath("TWOK_ARBITER_TOKEN_FILE")
		steps = append(steps, "  scp "+from+arbiterToken+" "+token)
		install += " --arbiter-token-file " + token // an installed agent has to be told that it is new
	}
	return append(steps, install,
		"", "Give each pair a unique name instead of my-pair. On the nodes of a kubeadm cluster,",
		"use `twok kubeadm install` instead of `twok service install agent`.",
		"Add the flags for your own CA and credentials: see `twok help service install agent`.")
}
