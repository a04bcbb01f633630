package api

import (
	"fmt"
	"strings"
)

// PasswordRemedy is for a login that has failed with [WrongPassword].
const PasswordRemedy = "check --user, and correct the password in the file of --password-file, " +
	"which is read again without a restart"

// explainPassword adds what a paste may have put into a password. It does not show the password,
// and does not correct it, because a password may really be like that.
func explainPassword(err error, password string) error {
	switch {
	case !WrongPassword(err):
		return err
	case strings.TrimSpace(password) != password:
		return fmt.Errorf("%w (the password in --password-file begins or ends with whitespace)", err)
	case strings.Trim(password, "\"'`“”‘’") != password:
		return fmt.Errorf("%w (the password in --password-file has quotes, which count as a part of it)",
			err)
	}
	return err
}

// IsUntried says whether etcd has neither accepted nor refused the present password. A refusal of
// before then says nothing any more. It may be called on nil.
func (l *Login) IsUntried() bool {
	if l == nil {
		return false
	}
	password, err := l.Password()
	judged := l.judged.Load()
	return err == nil && (judged == nil || *judged != password)
}
