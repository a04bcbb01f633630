package settings

import (
	"fmt"
	"strings"

	"twok/internal/daemon/setting"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// Account is a user of etcd. Zero: etcd has no authentication, or goes by the client certificate.
type Account struct{ User, PasswordFile string }

// Settings declares --user and --password-file.
func (a *Account) Settings() setting.Set {
	return setting.Set{
		setting.Text(&a.User, "user", "`NAME` of an etcd user with the root role"),
		setting.Text(&a.PasswordFile, "password-file", "`FILE` with that user's password"),
	}
}

// Login is nil without a user. It reads the file at each login, so that a new password needs no
// restart. It is also returned beside an error that is etcdapi.ErrPasswordFile.
func (a Account) Login() (*etcdapi.Login, error) {
	switch {
	case strings.Contains(a.User, ":"): // as etcdctl takes it
		return nil, ui.UsageError("--user takes a name only: put the password into --password-file")
	case (a.User == "") != (a.PasswordFile == ""):
		return nil, ui.UsageError("--user and --password-file must be set together")
	case a.User == "":
		return nil, nil
	}
	login := &etcdapi.Login{User: a.User,
		Password: func() (string, error) { return textfile.Secret(a.PasswordFile) }}
	if _, err := login.Password(); err != nil {
		err = fmt.Errorf("%w: %w", etcdapi.ErrPasswordFile, err)
		return login, ui.Hint(err, "the file must contain the password on one line")
	}
	return login, nil
}
