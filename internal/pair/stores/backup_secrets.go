package stores

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// backupNames has the variable of the backups for each of the arbiter's. The client's key has a
// longer name, so that it is not taken for the key that encrypts them.
var backupNames = map[string]string{
	envUser:         "TWOK_BACKUP_USER",
	envPassword:     "TWOK_BACKUP_PASSWORD",
	envPasswordFile: "TWOK_BACKUP_PASSWORD_FILE",
	envToken:        "TWOK_BACKUP_TOKEN",
	envTokenFile:    "TWOK_BACKUP_TOKEN_FILE",
	envCA:           "TWOK_BACKUP_CA_FILE",
	envCert:         "TWOK_BACKUP_CLIENT_CERT_FILE",
	envKey:          "TWOK_BACKUP_CLIENT_KEY_FILE",
	envCredentials:  "TWOK_BACKUP_CREDENTIALS_FILE",
	envUseProxy:     "TWOK_BACKUP_USE_PROXY",
}

// BackupEnvironment says where the credentials for --backup come from, for help.
const BackupEnvironment = `Backups at the record's store use the arbiter's credentials, unless one
of these variables is set. Any other store never gets them.

For twok's server: TWOK_BACKUP_TOKEN_FILE, TWOK_BACKUP_USER with TWOK_BACKUP_PASSWORD_FILE, or
TWOK_BACKUP_CLIENT_CERT_FILE with TWOK_BACKUP_CLIENT_KEY_FILE. It is reached through HTTPS_PROXY
only with TWOK_BACKUP_USE_PROXY=true. For s3, azblob and gs: TWOK_BACKUP_CREDENTIALS_FILE, or else
the variables of the store's own tools, as for the arbiter. For s3 that file has the format of
~/.aws/credentials. TWOK_BACKUP_CA_FILE names the CAs of any store.`

// BackupVariables are the names of the variables that only OpenBackup reads.
func BackupVariables() []string { return slices.Sorted(maps.Values(backupNames)) }

// backupSecrets is the environment as the store of the backups may see it.
type backupSecrets struct {
	getenv          func(string) string
	backup, arbiter string // the URLs
}

// service names whoever gets the credentials that are sent to a URL. All buckets of one service
// are one store. It is empty for a URL that cannot be read.
func service(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	if port, ok := map[string]string{"http": "80", "https": "443"}[u.Scheme]; ok {
		return u.Scheme + " " + strings.ToLower(u.Hostname()) + " " + cmp.Or(u.Port(), port)
	}
	q := u.Query()
	return u.Scheme + " " + q.Get("storage_account") + " " + strings.TrimRight(q.Get("endpoint"), "/")
}

func (b backupSecrets) sameStore() bool { return service(b.backup) == service(b.arbiter) }

// sharesMaker says whether the record is at another store of the same kind, and takes its
// credentials from where that maker's tools have them.
func (b backupSecrets) sharesMaker() bool {
	scheme, _, _ := strings.Cut(b.backup, "://")
	return strings.HasPrefix(b.arbiter, scheme+"://") && !b.sameStore() &&
		b.getenv(envCredentials) == ""
}

// borrows says whether the arbiter's credentials are used.
func (b backupSecrets) borrows() bool {
	for name, own := range backupNames {
		if name != envUseProxy && b.getenv(own) != "" {
			return false
		}
	}
	return b.sameStore()
}

// get takes the name of a variable as Open knows it.
func (b backupSecrets) get(name string) string {
	scheme, _, _ := strings.Cut(b.backup, "://")
	own, isOurs := backupNames[name]
	switch {
	case name == envUseProxy && b.sameStore():
		return cmp.Or(b.getenv(own), b.getenv(name))
	case isOurs && !b.borrows():
		return b.getenv(own)
	case b.sharesMaker() && slices.Contains(CloudVariables(scheme), name):
		return ""
	}
	return b.getenv(name)
}

// reword makes an error about a record's store name what the user has to change.
func (b backupSecrets) reword(text string) string {
	words := []string{"the arbiter's URL", "the URL", "the arbiter s3:", "s3:",
		" (the installer's --arbiter-credentials-file)", ""}
	scheme, _, _ := strings.Cut(b.backup, "://")
	if b.sharesMaker() && CloudVariables(scheme) != nil {
		words = append(words, " or "+strings.Join(CloudVariables(scheme), " or "), "")
	}
	if !b.borrows() {
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(backupNames))) { // longest first
			words = append(words, name, backupNames[name])
		}
	}
	return strings.NewReplacer(words...).Replace(text)
}
