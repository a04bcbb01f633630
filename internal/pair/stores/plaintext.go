package stores

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"twok/internal/daemon/setting"
)

// EnvInsecure is the variable of --insecure, which allows what ErrPlainText refuses.
const EnvInsecure = "TWOK_INSECURE"

// ErrPlainText says that a store's secret would cross a network without TLS.
var ErrPlainText = errors.New("the secret would cross the network in plain text")

// mayTravelInPlain says whether a secret may go to these hosts, with optional ports, without TLS.
func (s secrets) mayTravelInPlain(hosts ...string) error {
	if allowed, _ := setting.ParseBool(s.getenv(EnvInsecure)); allowed { // nothing else is a yes
		return nil
	}
	for _, host := range hosts {
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		if host != "localhost" && !net.ParseIP(strings.Trim(host, "[]")).IsLoopback() {
			return credentialError{fmt.Errorf("%s: %w; use TLS or, on a trusted network, set %s=true "+
				"(the agent's --insecure)", host, ErrPlainText, EnvInsecure)}
		}
	}
	return nil
}
