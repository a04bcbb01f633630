package install

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/net/http/httpproxy"

	"twok/internal/authority"
	"twok/internal/connect"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// joinTokenPrefix begins each join token. Its digit is the format: docs/design/formats.md.
const joinTokenPrefix = "twok-join-1."

var joinTokenShape = regexp.MustCompile(regexp.QuoteMeta(joinTokenPrefix) + `[\w-]{20}`)

// HasJoinToken tells a text with a join token from the name of a file, such as twok-join-1.txt.
func HasJoinToken(text string) bool { return joinTokenShape.MatchString(text) }

// joinToken is all that a member needs to use an arbiter that twok has installed.
type joinToken struct {
	url    string // of the record
	caHash string // of the CA's public key, which a renewal keeps
	secret string
}

// encode adds a checksum, so that a token that was cut off in a terminal is told from a wrong one.
func (t joinToken) encode() string {
	fields := []byte(t.url + "\n" + t.caHash + "\n" + t.secret)
	return fmt.Sprintf("%s%s.%08x", joinTokenPrefix, base64.RawURLEncoding.EncodeToString(fields),
		crc32.ChecksumIEEE(fields))
}

// IsWholeJoinToken says whether a prompt has got all of one.
func IsWholeJoinToken(text string) bool {
	_, err := parseJoinToken(text)
	return err == nil
}

// withoutDressing drops what a terminal, a chat or a mail program adds, and no token has: white
// space, invisible characters, and quotes of any kind.
func withoutDressing(r rune) rune {
	if unicode.In(r, unicode.White_Space, unicode.Cf, unicode.Quotation_Mark) || r == '`' {
		return -1
	}
	return r
}

// remarks are a comment after the token, and the language of a block in Markdown.
var remarks = regexp.MustCompile("#[^\r\n]*|```[a-z]+[\r\n]")

// Pasted returns a token as it was printed.
func Pasted(text string) string {
	text = remarks.ReplaceAllString(text, "")
	return strings.Map(withoutDressing, strings.Join(textfile.Entries(text), ""))
}

// parseJoinToken reads the text of a file, a pipe or a prompt, which may have comment lines. Its
// errors do not repeat the text.
func parseJoinToken(text string) (joinToken, error) {
	text = Pasted(text)
	body, hasPrefix := strings.CutPrefix(text, joinTokenPrefix)
	body, _, _ = strings.Cut(body, ".")
	decoded, _ := base64.RawURLEncoding.DecodeString(body) // the comparison below shows an error
	fields := append(strings.SplitN(string(decoded), "\n", 3), "", "")
	t := joinToken{url: fields[0], caHash: fields[1], secret: fields[2]}
	var err error
	switch {
	case text == "":
		err = ui.UsageError("no join token was given")
	case !hasPrefix:
		err = ui.UsageError("that is not a join token: join tokens begin with %s", joinTokenPrefix)
	case t.encode() != text || t.secret == "":
		err = ui.UsageError("the join token is damaged or incomplete")
	default:
		return t, nil
	}
	return t, ui.Hint(err, printsToken)
}

var errOtherCA = errors.New("its certificate was not issued by the join token's CA")

// fetchCA returns the CA in the chain of the server of a record. It sends no secret.
func (t joinToken) fetchCA(ctx context.Context, record *url.URL) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+record.Host+"/healthz", nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // the chain is verified below
	connect.Proxy(httpproxy.FromEnvironment().ProxyFunc()).Apply(transport)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	chain := resp.TLS.PeerCertificates
	i := slices.IndexFunc(chain,
		func(c *x509.Certificate) bool { return authority.PublicKeyHash(c) == t.caHash })
	if i < 0 {
		return nil, errOtherCA
	}
	// The CA is public, so anybody can put it into a chain. The handshake proves only the first key.
	roots := x509.NewCertPool()
	roots.AddCert(chain[i])
	_, err = chain[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: record.Hostname()})
	if err != nil {
		return nil, err
	}
	return authority.EncodeCertificate(chain[i].Raw), nil
}
