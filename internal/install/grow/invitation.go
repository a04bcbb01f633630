package grow

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"twok/internal/authority"
	"twok/internal/install"
	pairinvitation "twok/internal/pair/invitation"
	"twok/internal/paircert"
	"twok/internal/ui"
)

// An invitation lets a new machine reach etcd for an hour, and ask the first member's agent for the
// pair's secrets. docs/design/formats.md describes its text.
const (
	invitationPrefix = "twok-invitation-1."
	invitationTTL    = time.Hour
	keySize          = 32
)

var invitationShape = regexp.MustCompile(regexp.QuoteMeta(invitationPrefix) + `[\w-]{20}`)

// HasInvitation tells a text with an invitation from the name of a file.
func HasInvitation(text string) bool { return invitationShape.MatchString(text) }

// IsWholeInvitation says whether a prompt has got all of one.
func IsWholeInvitation(text string) bool {
	_, err := parseInvitation(text)
	return err == nil
}

type invitation struct {
	key *ecdsa.PrivateKey
	// These open the client port. Both are empty if its certificates are not twok's.
	caHash string
	cert   *x509.Certificate
}

// secrets are what a new member needs of the first one.
type secrets struct {
	Authorities authorities       `json:"authorities"`
	Files       map[string][]byte `json:"files"` // by the agent's flag
}

func newInvitation(cas authorities, now time.Time) (v invitation, err error) {
	v.key, err = authority.NewKey()
	ca, isIssued := cas[paircert.Client]
	if err != nil || !isIssued {
		return v, err
	}
	r := paircert.Request(now, x509.ExtKeyUsageClientAuth)
	r.Key, r.Until = v.key, now.Add(invitationTTL)
	pair, err := ca.Certify(r)
	v.cert = authority.FirstCertificate(pair.Cert)
	v.caHash = authority.PublicKeyHash(authority.FirstCertificate(ca.Cert))
	return v, err
}

func (v invitation) encode() (string, error) {
	body, err := v.key.Bytes()
	if err == nil && v.cert != nil {
		body, err = hex.AppendDecode(body, []byte(v.caHash))
		body = append(body, v.cert.Raw...)
	}
	return withChecksum(body), err
}

// withChecksum tells an invitation that was cut off in a terminal from a wrong one.
func withChecksum(body []byte) string {
	return fmt.Sprintf("%s%s.%08x", invitationPrefix, base64.RawURLEncoding.EncodeToString(body),
		crc32.ChecksumIEEE(body))
}

const printsInvitation = "`twok pair init` on the first machine prints a new invitation"

// parseInvitation does not repeat the text in its errors.
func parseInvitation(text string) (v invitation, err error) {
	text = install.Pasted(text)
	encoded, hasPrefix := strings.CutPrefix(text, invitationPrefix)
	if !hasPrefix {
		return v, ui.Hint(ui.UsageError("that is not an invitation: one begins with %s",
			invitationPrefix), printsInvitation)
	}
	encoded, _, _ = strings.Cut(encoded, ".")
	body, _ := base64.RawURLEncoding.DecodeString(encoded) // the checksum shows an error
	v.key, err = ecdsa.ParseRawPrivateKey(elliptic.P256(), body[:min(keySize, len(body))])
	if certAt := keySize + sha256.Size; err == nil && len(body) > certAt {
		v.caHash = hex.EncodeToString(body[keySize:certAt])
		v.cert, err = x509.ParseCertificate(body[certAt:])
	}
	if err != nil || withChecksum(body) != text {
		return v, ui.Hint(ui.UsageError("the invitation is damaged or incomplete"),
			"paste all of it, up to the eight characters after its last dot; "+printsInvitation)
	}
	return v, nil
}

var errInvitationIsOver = ui.Hint(pairinvitation.ErrOver, printsInvitation)

// offer replaces an earlier invitation.
func (v invitation) offer(ctx context.Context, c *cluster, s secrets) error {
	secret, err := v.key.Bytes()
	contents, jsonErr := json.Marshal(s)
	if err := errors.Join(err, jsonErr); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	until := time.Now().Add(invitationTTL)
	err = pairinvitation.Secret(secret).Offer(ctx, c.Client, paircert.Installed, contents, until)
	if err != nil {
		return fmt.Errorf("store the invitation: %w", err)
	}
	return nil
}

func (v invitation) fetch(ctx context.Context, c *cluster) (s secrets, err error) {
	secret, err := v.key.Bytes()
	if err != nil {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, reportTime)
	defer cancel()
	contents, err := pairinvitation.Secret(secret).Fetch(ctx, c)
	switch {
	case errors.Is(err, pairinvitation.ErrOver):
		return s, errInvitationIsOver
	case err != nil:
		return s, ui.Hint(fmt.Errorf("the first member's agent has not answered the invitation: %w", err),
			"see `journalctl -u twok-agent` there; "+printsInvitation)
	}
	err = json.Unmarshal(contents, &s)
	return s, err
}

// fetchCA takes the client port's CA from the chain that it shows. The connections that follow are
// verified with it.
func (v invitation) fetchCA(ctx context.Context, server *url.URL) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true,
		Certificates: []tls.Certificate{{Certificate: [][]byte{v.cert.Raw}, PrivateKey: v.key}}}}
	conn, err := dialer.DialContext(ctx, "tcp", server.Host)
	if err != nil {
		return nil, ui.Hint(fmt.Errorf("etcd at %s: %w", server, err), "check the URL and the firewall")
	}
	defer conn.Close()
	chain := conn.(*tls.Conn).ConnectionState().PeerCertificates
	i := slices.IndexFunc(chain,
		func(c *x509.Certificate) bool { return authority.PublicKeyHash(c) == v.caHash })
	if i < 0 {
		return nil, ui.Hint(fmt.Errorf("the invitation is not from the etcd at %s", server),
			"check the URL; "+printsInvitation)
	}
	return authority.EncodeCertificate(chain[i].Raw), nil
}
