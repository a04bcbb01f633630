package httpcas

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"twok/internal/textfile"
)

// readAccounts reads the files of users, of tokens and of limited accounts. No error shows a line,
// because it may be a secret.
func readAccounts(files [3]string) (all []account, err error) {
	everything := []string{"*"}
	parsers := [3]func(line string) (account, error){
		func(line string) (account, error) { return parseUser(line, everything) },
		func(line string) (account, error) {
			a := newAccount(Bearer(line), everything)
			a.delegates = true
			return a, nil
		},
		parseLimited,
	}
	for i, file := range files {
		if file == "" {
			continue
		}
		text, err := textfile.Read(file)
		if err != nil {
			return nil, err
		}
		for n, line := range textfile.Entries(text) {
			a, err := parsers[i](line)
			if err != nil {
				return nil, fmt.Errorf("%s: entry %d %w", file, n+1, err)
			}
			all = append(all, a)
		}
	}
	if len(all) == 0 {
		names := slices.DeleteFunc(files[:], func(name string) bool { return name == "" })
		return nil, fmt.Errorf("%s has no entry", strings.Join(names, " "))
	}
	return all, nil
}

func parseUser(line string, names []string) (account, error) {
	user, password, _ := strings.Cut(strings.TrimSpace(line), ":")
	if user == "" || password == "" {
		return account{}, errors.New("is not USER:PASSWORD")
	}
	return newAccount(Basic(user, password), names), nil
}

var limited = regexp.MustCompile(`^\s*([^\s,]+(?:\s*,\s*[^\s,]+)*)\s+((?i)token|user)\s+(\S.*)$`)

func parseLimited(line string) (account, error) {
	m := limited.FindStringSubmatch(line)
	if m == nil {
		return account{}, errors.New("is not `NAME,… token TOKEN` or `NAME,… user USER:PASSWORD`")
	}
	names := strings.Fields(strings.ReplaceAll(m[1], ",", " "))
	for i, name := range names {
		names[i] = strings.Trim(name, "/")
		key := names[i]
		if prefix, open := strings.CutSuffix(key, "*"); open {
			key = prefix + "x"
		}
		if checkKey(key) != nil {
			return account{}, errors.New("has a name that no record can have; " +
				"* is only allowed at the end of a name")
		}
	}
	if strings.EqualFold(m[2], "user") {
		return parseUser(m[3], names)
	}
	return newAccount(Bearer(m[3]), names), nil
}

// newAccount takes an Authorization header.
func newAccount(header string, names []string) account {
	who, secret := credentials(header)
	sum := func(secret string) [sha256.Size]byte { return sha256.Sum256([]byte(who + secret)) }
	return account{sum: sum(secret), bare: sum(bare(secret)), names: names}
}

// credentials splits an Authorization header into the secret and all that comes before it, without
// blanks around user and secret.
func credentials(header string) (who, secret string) {
	scheme, secret, _ := strings.Cut(header, " ")
	if scheme != "Basic" {
		return scheme + " ", strings.TrimSpace(secret)
	}
	text, err := base64.StdEncoding.DecodeString(secret)
	if err != nil {
		return "", ""
	}
	user, password, _ := strings.Cut(string(text), ":")
	return "Basic " + strings.TrimSpace(user) + ":", strings.TrimSpace(password)
}

var pasted = regexp.MustCompile(`^["']*((?i)(Authorization: *)?Bearer +)?["']*|["']+$`)

// bare is a secret without the quotes and the word Bearer that people copy with it.
func bare(secret string) string { return pasted.ReplaceAllString(secret, "") }

func (a account) allows(key string) bool {
	return slices.ContainsFunc(a.names, func(name string) bool {
		prefix, open := strings.CutSuffix(name, "*")
		suffix, scratch := strings.CutPrefix(key, name+".probe.")
		return key == name || open && strings.HasPrefix(key, prefix) ||
			scratch && !strings.Contains(suffix, "/")
	})
}
