package proxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"twok/internal/textfile"
)

// unlistedRetention is how long a discovered upstream stays known after it has left the Endpoints.
// An apiserver leaves them whenever it stops, and may be the only one to come back.
const unlistedRetention = 7 * 24 * time.Hour

func discoveredUpstream(addr netip.AddrPort) upstream {
	e := HostPort{addr.Addr().String(), addr.Port(), true}
	return upstream{
		spec: UpstreamSpec{e, e}, addr: addr.String(), probe: addr.String(), discovered: true,
	}
}

// mergeDiscovered returns the listed upstreams, and then the known ones that were listed last.
func mergeDiscovered(known, listed []upstream, now time.Time) []upstream {
	var rest []upstream
	for _, u := range known {
		if u.unlistedAt == 0 {
			u.unlistedAt = now.Unix()
		}
		stays := now.Sub(time.Unix(u.unlistedAt, 0)) < unlistedRetention
		if stays && !slices.ContainsFunc(listed, func(l upstream) bool { return l.addr == u.addr }) {
			rest = append(rest, u)
		}
	}
	all := slices.Concat(listed, rest) // known has this order too, so the oldest ones are last
	return all[:min(len(all), maxDiscovered)]
}

// stateFile has the discovered upstreams of one proxy. docs/design/formats.md describes it.
type stateFile struct {
	Servers []storedUpstream `json:"servers"`
}

type storedUpstream struct {
	Address    netip.AddrPort `json:"address"`
	UnlistedAt int64          `json:"unlisted_at,omitempty"`
}

// statePath has the port in its name, because several proxies may share the directory.
func statePath(dir string, listen netip.AddrPort) string {
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, fmt.Sprintf("discovered-%d.json", listen.Port()))
}

func loadDiscovered(path string, listen netip.AddrPort) (all []upstream, err error) {
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) { // also for an empty path
		return nil, nil
	}
	var file stateFile
	if err == nil {
		err = json.Unmarshal([]byte(text), &file)
	}
	if err != nil {
		return nil, fmt.Errorf("read the discovered servers from %s: %w", path, err)
	}
	for _, s := range file.Servers[:min(len(file.Servers), maxDiscovered)] {
		if s.Address.IsValid() && !isSelf(s.Address, listen) {
			u := discoveredUpstream(s.Address)
			u.unlistedAt = s.UnlistedAt
			all = append(all, u)
		}
	}
	return all, nil
}

// storeDiscovered writes the file unless it has these upstreams already.
func storeDiscovered(path string, upstreams []upstream) error {
	if path == "" {
		return nil
	}
	var file stateFile
	for _, u := range upstreams {
		file.Servers = append(file.Servers, storedUpstream{netip.MustParseAddrPort(u.addr), u.unlistedAt})
	}
	text, err := json.Marshal(file)
	if old, _ := textfile.Read(path); err != nil || old == string(text)+"\n" {
		return err
	}
	err = os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = textfile.Replace(path, append(text, '\n'), func(f *os.File) error {
			return f.Chmod(0o644)
		})
	}
	if err != nil {
		return fmt.Errorf("the discovered servers will not survive a restart: %w; "+
			"make --state-dir writable for the proxy", err)
	}
	return nil
}
