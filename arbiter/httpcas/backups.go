package httpcas

import (
	"net/http"
	"strings"

	"twok/arbiter/internal/kept"
)

const (
	// BackupsPath follows a key in the path of its backups. No key has an @, so a server that knows
	// no backups refuses the path.
	BackupsPath = "/@backups/"
	// BackupsDir is the folder of a Server's directory that is left to a BackupHandler.
	BackupsDir = "backups"
	// HeaderBackups is in each answer about backups from a server that keeps them.
	HeaderBackups = "Twok-Backups"
)

// BackupRequest is a request whose sender may use Key.
type BackupRequest struct {
	*http.Request
	Key  string
	Rest string // of the path, after BackupsPath
}

// SharesQuota is true for Key, and for the keys that one pair's credentials open beside it.
func (r BackupRequest) SharesQuota(key string) bool {
	record := func(key string) string {
		name, _, _ := strings.Cut(key, ".probe.")
		return name
	}
	_, secret := credentials(r.Header.Get("Authorization"))
	return record(key) == record(r.Key) || scoped.MatchString(secret) && MayAllow(secret, key)
}

// BackupHandler serves the backups of all keys. It shares no lock or state with the values.
type BackupHandler func(http.ResponseWriter, BackupRequest)

// HandleBackups passes the requests about backups to h. Call it before the server serves.
func (s *Server) HandleBackups(h BackupHandler) { s.backups = h }

func (s *Server) serveBackups(w http.ResponseWriter, r BackupRequest) {
	w.Header().Set(HeaderBackups, "1")
	if !s.permitted(w, r.Request, r.Key) {
		return
	}
	if err := checkKey(r.Key); err != nil {
		refuse(w, http.StatusBadRequest, err.Error())
		return
	}
	s.backups(w, r)
}

// Bulk returns a transport with the credentials, for the backups. It has connections of its own,
// and keeps none of the invariants of a register.
func (r *Register) Bulk() http.RoundTripper {
	return &kept.Transport{Like: r.transport, Authorize: func(req *http.Request) error {
		if r.auth == nil {
			return nil
		}
		value, err := r.auth()
		req.Header.Set("Authorization", value)
		return err
	}}
}
