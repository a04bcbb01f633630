package cloud

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"twok/arbiter"
)

// CheckSize refuses a value that is too large to be a record.
func CheckSize(value []byte) error {
	if len(value) > MaxValue {
		return Errorf(arbiter.ErrMisconfigured, "the value has more than %d bytes; it is not a record",
			MaxValue)
	}
	return nil
}

// CheckName checks the name of an object. It leaves room for the suffix of a probe.
func CheckName(name string) error {
	if name == "" {
		return errors.New("it has no record name; use one for each pair, for example my-pair")
	}
	if len(name) > 900 || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return errors.New("the name must be at most 900 bytes of UTF-8 without control characters")
	}
	for segment := range strings.SplitSeq(name, "/") {
		if segment == "" || strings.HasSuffix(segment, ".") || strings.Contains(segment, `\`) {
			return fmt.Errorf("the name has the segment %q, which proxies and stores rewrite", segment)
		}
	}
	return nil
}

// ParseEndpoint parses the URL of a service, and drops a slash at its end. Plain HTTP is only for
// an emulator on this machine, because whoever sees a token or a SAS can use it.
func ParseEndpoint(raw string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimRight(raw, "/"))
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("the endpoint must be https://HOST[:PORT]")
	case u.User != nil || strings.ContainsAny(raw, "?#"):
		return nil, errors.New("the endpoint must have no user, query or fragment")
	case u.Scheme == "http" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback():
		return nil, errors.New("the endpoint would get the credentials in plain text; use https://")
	}
	return u, nil
}
