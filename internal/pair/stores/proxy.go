package stores

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"twok/internal/connect"
	"twok/internal/daemon/setting"
)

func (s secrets) httpsProxy() string {
	return cmp.Or(s.getenv("HTTPS_PROXY"), s.getenv("https_proxy"))
}

// proxy is the route that HTTPS_PROXY and NO_PROXY give.
func (s secrets) proxy() connect.Proxy {
	cfg := httpproxy.Config{HTTPSProxy: s.httpsProxy(),
		NoProxy: cmp.Or(s.getenv("NO_PROXY"), s.getenv("no_proxy"))}
	return cfg.ProxyFunc()
}

// chosenProxy is the route to an HTTP store. It is direct unless the user has opted in, because
// installed pairs have HTTPS_PROXY among their settings and reach such a store without it.
func (s secrets) chosenProxy(scheme string) (connect.Proxy, error) {
	use, err := setting.ParseBool(cmp.Or(s.getenv(envUseProxy), "false"))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s=%q: use true or false", envUseProxy, s.getenv(envUseProxy))
	case !use:
		return nil, nil
	case scheme != "https":
		return nil, fmt.Errorf("%s is set, and without TLS a proxy could cache or repeat requests; "+
			"use https://, or unset it", envUseProxy)
	case s.httpsProxy() == "":
		return nil, fmt.Errorf("%s is set, but HTTPS_PROXY is not; "+
			"set it to http://HOST:PORT (sudo drops it from the environment)", envUseProxy)
	}
	address := s.httpsProxy()
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	// net/http would check an https proxy by the arbiter's CA, and show it the arbiter's certificate.
	if u, err := url.Parse(address); err != nil || u.Scheme != "http" || u.Hostname() == "" {
		return nil, fmt.Errorf("with %s, HTTPS_PROXY must be http://HOST:PORT", envUseProxy)
	}
	return s.proxy(), nil
}

// unusedProxyHint is for a store that is reached directly, although other programs here would take
// a proxy. It is empty otherwise.
func (s secrets) unusedProxyHint(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return "" // the register reports that
	}
	if proxy, err := s.proxy()(u); err != nil || proxy == nil {
		return ""
	}
	return "HTTPS_PROXY is used only with " + envUseProxy +
		"=true, which is the installer's --arbiter-use-proxy"
}
