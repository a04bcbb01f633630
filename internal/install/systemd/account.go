package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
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
	return parseAccount(append([]string{u.Uid, u.Gid}, groups...))
}

// parseAccount takes the IDs of a user, of its group, and of further groups.
func parseAccount(ids []string) (Account, error) {
	var numbers []int
	for _, id := range ids {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return Account{}, fmt.Errorf("the ID of a user or group: %w", err)
		}
		numbers = append(numbers, int(n))
	}
	return AccountOf(numbers[0], numbers[1], numbers[2:]...), nil
}

// AccountOf is the account with these IDs.
func AccountOf(uid, gid int, groups ...int) Account {
	a := Account{Name: strconv.Itoa(uid), Group: groupName(uint32(gid)),
		UID: uint32(uid), GID: uint32(gid)}
	for _, id := range groups {
		a.Groups = append(a.Groups, uint32(id))
	}
	if u, err := user.LookupId(a.Name); err == nil {
		a.Name = u.Username
	}
	return a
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
		return AccountOf(int(st.Uid), int(st.Gid)), nil
	}
	return a, err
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
