// Package osuser looks up the OS user that runs PostgreSQL, which refuses to run as root.
package osuser

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// Credential returns the credentials of the named OS user, for starting PostgreSQL from a root process. The user must
// not be root. If this process is not root, Credential returns nil and PostgreSQL runs as the current user.
func Credential(name string) (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	if name == "" {
		return nil, errors.New("PostgreSQL cannot run as root: specify another OS user for PostgreSQL")
	}
	u, err := user.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("cannot look up the OS user for PostgreSQL: %w", err)
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	if err != nil {
		return nil, fmt.Errorf("OS user %q: %w", name, err)
	}
	gid, err := strconv.ParseUint(u.Gid, 10, 32)
	if err != nil {
		return nil, fmt.Errorf("OS user %q: %w", name, err)
	}
	if uid == 0 {
		return nil, fmt.Errorf("OS user %q is root, and PostgreSQL refuses to run as root", name)
	}
	groups, err := groupsOf(u)
	if err != nil {
		return nil, err
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid), Groups: groups}, nil
}

// groupsOf returns a user's supplementary groups, as a login would set them. On Debian, PostgreSQL needs one of these
// groups to read its TLS key.
func groupsOf(u *user.User) ([]uint32, error) {
	ids, err := u.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("groups of OS user %q: %w", u.Username, err)
	}
	var groups []uint32
	for _, id := range ids {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("groups of OS user %q: %w", u.Username, err)
		}
		groups = append(groups, uint32(n))
	}
	return groups, nil
}
