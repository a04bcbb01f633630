package install

import (
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"twok/internal/certfile"
	"twok/internal/install/authority"
	"twok/internal/textfile"
)

// sayMemberSteps says what to run at the two members. ca is the file that they have to trust, or
// empty if the installer does not know it.
func (in *installation) sayMemberSteps(host, port, ca string) error {
	record := "https://" + net.JoinHostPort(host, port) + "/my-pair"
	hasToken := in.get("tokens-file") == arbiterToken
	in.next = append(in.next, "",
		"Run this as root on both members, which must reach port "+port+" here:", "")
	if ca == "" || !hasToken || in.get("client-ca") != "" {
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
	in.joinToken = joinToken{url: record, caHash: publicKeyHash(cert), secret: secret}.encode()
	in.next = append(in.next, "  twok service install agent --join", "",
		"If you have only one etcd so far, run `twok pair init` on its machine instead.",
		"On the nodes of a kubeadm cluster, run `twok kubeadm install --join` instead.",
		"With the compose file, follow docs/docker.md instead. For each additional",
		"pair, add --arbiter "+record+" with a different name instead of my-pair.",
		"The command asks for this join token. Anyone with it can write the records, so keep it secret:")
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
	if hasToken {
		steps = append(steps, "  scp "+from+arbiterToken+" "+agent.copyPath("TWOK_ARBITER_TOKEN_FILE"))
	}
	return append(steps, "  twok service install agent --arbiter "+record,
		"", "Give each pair a unique name instead of my-pair. On the nodes of a kubeadm cluster,",
		"use `twok kubeadm install` instead of `twok service install agent`.",
		"Add the flags for your own CA and credentials: see `twok help service install agent`.")
}
