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

// keepUnlisted is how long a discovered server stays known after it has left the Endpoints. An
// apiserver leaves them whenever it stops, and may be the only one to come back.
const keepUnlisted = 7 * 24 * time.Hour

func discoveredMember(addr netip.AddrPort) member {
	e := Endpoint{addr.Addr().String(), addr.Port(), true}
	return member{target: Target{e, e}, addr: addr.String(), probe: addr.String(), discovered: true}
}

// mergeDiscovered returns the listed servers, and then the known ones that were listed last.
func mergeDiscovered(known, listed []member, now time.Time) []member {
	var rest []member
	for _, m := range known {
		if m.unlistedAt == 0 {
			m.unlistedAt = now.Unix()
		}
		stays := now.Sub(time.Unix(m.unlistedAt, 0)) < keepUnlisted
		if stays && !slices.ContainsFunc(listed, func(l member) bool { return l.addr == m.addr }) {
			rest = append(rest, m)
		}
	}
	all := slices.Concat(listed, rest) // known has this order too, so the oldest ones are last
	return all[:min(len(all), maxDiscovered)]
}

// stateFile has the discovered servers of one proxy. docs/formats.md describes it.
type stateFile struct {
	Servers []storedServer `json:"servers"`
}

type storedServer struct {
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

func loadDiscovered(path string, listen netip.AddrPort) (all []member, err error) {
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
			m := discoveredMember(s.Address)
			m.unlistedAt = s.UnlistedAt
			all = append(all, m)
		}
	}
	return all, nil
}

// storeDiscovered writes the file unless it has these servers already.
func storeDiscovered(path string, members []member) error {
	if path == "" {
		return nil
	}
	var file stateFile
	for _, m := range members {
		file.Servers = append(file.Servers, storedServer{netip.MustParseAddrPort(m.addr), m.unlistedAt})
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
		return fmt.Errorf("the discovered servers will not outlast a restart: %w; "+
			"let the proxy write --state-dir", err)
	}
	return nil
}
