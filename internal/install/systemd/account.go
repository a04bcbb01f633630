package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
)

// Account is the user whom a service runs as.
type Account struct {
	Name, Group string // numbers, where this machine has no name for them
	UID, GID    uint32
	Groups      []uint32
	Missing     bool // not created yet, and without IDs
}

// Root owns the files that a service must not change.
var Root = Account{Name: "root", Group: "root"}

// Lookup finds a user by name or number. A name that is not known is Missing.
func Lookup(name string) (Account, error) {
	u, err := user.Lookup(name)
	if _, isNumber := strconv.Atoi(name); err != nil && isNumber == nil {
		u, err = user.LookupId(name)
	}
	if errors.As(err, new(user.UnknownUserError)) {
		return Account{Name: name, Group: name, Missing: true}, nil
	}
	if err != nil {
		return Account{}, fmt.Errorf("look up the user %s: %w", name, err)
	}
	groups, err := u.GroupIds()
	if err != nil {
		return Account{}, fmt.Errorf("look up the groups of %s: %w", name, err)
	}
	return accountOf(append([]string{u.Uid, u.Gid}, groups...))
}

// AccountOf is the user and the groups that a process runs as.
func AccountOf(pid int) (Account, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return Account{}, err
	}
	var ids []string
	for line := range strings.Lines(string(text)) {
		switch f := strings.Fields(line); {
		case len(f) > 2 && (f[0] == "Uid:" || f[0] == "Gid:"):
			ids = append(ids, f[2]) // the effective one
		case len(f) > 1 && f[0] == "Groups:":
			ids = append(ids, f[1:]...)
		}
	}
	return accountOf(ids)
}

// OwnerOf is the owner of a file, with the groups that this user has.
func OwnerOf(path string) (Account, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Account{}, err
	}
	st := info.Sys().(*syscall.Stat_t)
	a, err := Lookup(fmt.Sprint(st.Uid))
	if errors.As(err, new(user.UnknownUserIdError)) {
		return accountOf([]string{fmt.Sprint(st.Uid), fmt.Sprint(st.Gid)})
	}
	return a, err
}

// accountOf takes the IDs of a user, of its group, and of further groups.
func accountOf(ids []string) (Account, error) {
	var numbers []uint32
	for _, id := range ids {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return Account{}, fmt.Errorf("the ID of a user or group: %w", err)
		}
		numbers = append(numbers, uint32(n))
	}
	if len(numbers) < 2 {
		return Account{}, fmt.Errorf("%q is not a user ID and a group ID", ids)
	}
	a := Account{Name: ids[0], Group: groupName(numbers[1]),
		UID: numbers[0], GID: numbers[1], Groups: numbers[2:]}
	if u, err := user.LookupId(ids[0]); err == nil {
		a.Name = u.Username
	}
	return a, nil
}

func groupName(id uint32) string {
	if g, err := user.LookupGroupId(fmt.Sprint(id)); err == nil {
		return g.Name
	}
	return fmt.Sprint(id)
}

// groupID is the inverse of groupName.
func groupID(name string) (uint32, error) {
	if g, err := user.LookupGroup(name); err == nil {
		name = g.Gid
	}
	id, err := strconv.ParseUint(name, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("the group %s does not exist", name)
	}
	return uint32(id), nil
}

// Create adds a system user who cannot log in.
func Create(ctx context.Context, name string) (Account, error) {
	_, err := output(ctx, "useradd", "--system", "--user-group", "--no-create-home",
		"--home-dir", "/nonexistent", "--shell", "/usr/sbin/nologin", name)
	if err != nil {
		return Account{}, err
	}
	return Lookup(name)
}
