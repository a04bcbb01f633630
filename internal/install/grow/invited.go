package grow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"twok/internal/authority"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/install/systemd"
	"twok/internal/notify"
	"twok/internal/pair/stores"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// This file has the two sides of an invitation: what Init puts in, and how Join uses it.

// sharedFiles are the agent's settings whose files a new member gets.
var sharedFiles = []string{"arbiter-ca-file", "arbiter-token-file", notify.URLFlag,
	notify.HeartbeatFlag, "backup-ca-file", "backup-token-file", "backup-credentials-file"}

// invitation is empty if etcd has no certificates from twok. The agent is installed by now.
func (f *first) invitation(ctx context.Context) (string, error) {
	if len(f.draft.issuedPorts()) == 0 {
		return "", nil
	}
	cas, err := installedAuthorities()
	if err != nil {
		return "", err
	}
	s := secrets{Authorities: authorities{}, Files: map[string][]byte{}}
	for _, p := range f.draft.issuedPorts() {
		if s.Authorities[p.kind] = cas[p.kind]; cas[p.kind].Key == nil {
			return "", fmt.Errorf("the key of the %s port's CA is missing: see %s", p.kind, certificatesPage)
		}
	}
	for _, flag := range sharedFiles {
		path, err := install.Agent().Setting(flag)
		if err == nil && path != "" {
			s.Files[flag], err = textfile.ReadBytes(path)
		}
		if err != nil {
			return "", err
		}
	}
	v, err := newInvitation(s.Authorities, time.Now())
	if err != nil {
		return "", err
	}
	c, err := connect(ctx, f.accessTo(f.next))
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := v.offer(ctx, c, s); err != nil {
		return "", err
	}
	return v.encode()
}

// readInvitation asks for one, and lets the access use its certificate. A member that has its own
// by now uses that.
func (s *second) readInvitation(ctx context.Context, access *etcdsettings.Access) error {
	if s.AskInvitation == nil {
		return nil
	}
	text, err := s.AskInvitation(ctx)
	if err != nil {
		return err
	}
	v, err := parseInvitation(text)
	s.invitation = &v
	if err != nil || v.cert == nil || v.isOf(access.Client.CA) {
		return err
	}
	if time.Now().After(v.cert.NotAfter) {
		return errInvitationIsOver
	}
	if !strings.Contains(access.Client.URL, "://") {
		access.Client.URL = "https://" + access.Client.URL
	}
	servers := parseURLs(access.Client.URL)
	if len(servers) != 1 {
		return ui.UsageError("pass the one URL that `twok pair init` has printed")
	}
	ca, err := v.fetchCA(ctx, servers[0])
	if err != nil {
		return err
	}
	key, keyErr := authority.EncodeKey(v.key)
	client := &access.Client
	return errors.Join(keyErr, s.stage(&client.CA, "ca", ca), s.stage(&client.Key, "key", key),
		s.stage(&client.Cert, "cert", authority.EncodeCertificate(v.cert.Raw)))
}

// isOf says whether a file has the invitation's CA.
func (v invitation) isOf(caFile string) bool {
	pem, _ := textfile.ReadBytes(caFile) // one that cannot be read is not that CA
	ca := authority.FirstCertificate(pem)
	return ca != nil && authority.PublicKeyHash(ca) == v.caHash
}

// stage keeps a secret until the command ends, so that a refusal leaves none on the machine.
func (s *second) stage(path *string, name string, data []byte) error {
	*path = filepath.Join(systemd.StagingDir, name)
	return os.WriteFile(*path, data, 0o600)
}

// takeSecrets prefers the invitation's to those that this machine has from an earlier run. It adds
// the agent's files to values.
func (s *second) takeSecrets(ctx context.Context, values map[string]string) (err error) {
	if s.authorities, err = installedAuthorities(); err != nil || s.invitation == nil {
		return err
	}
	shared, err := s.invitation.fetch(ctx, s.cluster)
	if errors.Is(err, errInvitationIsOver) && s.member.ID != 0 && s.setting("arbiter") != "" {
		return nil
	}
	maps.Copy(s.authorities, shared.Authorities)
	hasLogin := s.JoinToken != nil || s.isGiven("arbiter-user") || s.isGiven("arbiter-cert-file")
	first := s.report.Backup
	backsUpElsewhere := first == nil ||
		s.isGiven("backup") && !stores.SameService(s.setting("backup"), first.URL)
	for _, flag := range sharedFiles {
		isUnwanted := hasLogin && strings.HasPrefix(flag, "arbiter") ||
			backsUpElsewhere && strings.HasPrefix(flag, "backup")
		if data := shared.Files[flag]; data != nil && !isUnwanted {
			var path string
			err = errors.Join(err, s.stage(&path, flag, data))
			values[flag] = path
		}
	}
	return err
}

// checkAuthorities refuses settings of the first member that this machine has no CA for.
func (s *second) checkAuthorities(d *draft) error {
	for _, p := range d.issuedPorts() {
		if s.authorities[p.kind].Key == nil {
			return ui.Hint(fmt.Errorf("twok issues the certificates of the first member's %s port, "+
				"so this machine needs an invitation", p.kind), "pass --invitation; "+printsInvitation)
		}
	}
	return nil
}

// useOwnCertificate is for a copy that takes longer than the invitation's hour.
func (s *second) useOwnCertificate(ctx context.Context) error {
	if s.invitation == nil || s.invitation.cert == nil {
		return nil
	}
	access := s.accessTo(s.etcd)
	access.Client.URL = s.cluster.access.Client.URL
	c, err := connect(ctx, access)
	if err == nil {
		s.cluster.Close()
		s.cluster = c
	}
	return err
}
