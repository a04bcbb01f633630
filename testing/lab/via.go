package lab

import (
	"fmt"
	"net"
	"net/url"
	"strings"
)

// ArbiterVia returns the arbiter's URL with each address replaced by what link returns for it: the
// host of an http URL, the endpoint of an s3 URL, or each host of an etcd URL. A ConfigMap's URL
// names no address: use Kubernetes.Via.
func ArbiterVia(raw string, link func(target string) (string, error)) (string, error) {
	bad := fmt.Errorf("arbiter %q: CutArbiter needs http://HOST:PORT/…, s3://…?endpoint=http://HOST:PORT or etcd://HOST:PORT/…", raw)
	if rest, ok := strings.CutPrefix(raw, "etcd://"); ok {
		authority, path, _ := strings.Cut(rest, "/")
		hosts := strings.Split(authority, ",")
		for i, h := range hosts {
			if _, _, err := net.SplitHostPort(h); err != nil {
				return "", bad
			}
			var err error
			if hosts[i], err = link(h); err != nil {
				return "", err
			}
		}
		return "etcd://" + strings.Join(hosts, ",") + "/" + path, nil
	}
	u, err := url.Parse(raw)
	if err != nil {
		return "", bad
	}
	via, q := u, u.Query()
	if u.Scheme == "s3" {
		if via, err = url.Parse(q.Get("endpoint")); err != nil {
			return "", bad
		}
	}
	if via.Scheme != "http" || via.Port() == "" {
		return "", bad
	}
	if via.Host, err = link(via.Host); err != nil {
		return "", err
	}
	if u.Scheme == "s3" {
		q.Set("endpoint", via.String())
		u.RawQuery = q.Encode()
	}
	return u.String(), nil
}
