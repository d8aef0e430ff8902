// Package pgtemp runs temporary PostgreSQL servers that are cleaned up when this process exits, even after a crash.
// Each directory has a watcher process that stops the remaining processes in the directory and removes it.
//
// The servers use trust authentication and do not fsync.
package pgtemp

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/xpd-platform/xpd/internal/osuser"
)

// BinDir returns the directory of the PostgreSQL binaries, for the major version in XPD_PG or else for the newest
// installed version.
//
//nolint:gochecknoglobals // looked up once for each test process
var BinDir = sync.OnceValues(func() (string, error) {
	major := cmp.Or(os.Getenv("XPD_PG"), "1[578]")
	found, _ := filepath.Glob("/usr/lib/postgresql/" + major + "/bin/initdb") // an invalid pattern matches nothing
	if len(found) > 0 {
		return filepath.Dir(found[len(found)-1]), nil
	}
	if path, err := exec.LookPath("initdb"); err == nil && os.Getenv("XPD_PG") == "" {
		return filepath.Dir(path), nil
	}
	return "", errors.New("PostgreSQL is not installed, or not in the version that XPD_PG specifies: run apt install postgresql or make deps")
})

// OSUser returns the OS user that must run PostgreSQL. The result is "postgres" if this process is root, because
// PostgreSQL refuses to run as root. Otherwise it is "", which means the current user.
func OSUser() string {
	if os.Geteuid() == 0 {
		return "postgres"
	}
	return ""
}

// Credential returns the credentials of OSUser for a child process, or nil for the current user.
func Credential() (*syscall.Credential, error) {
	cred, err := osuser.Credential(OSUser())
	if err != nil {
		return nil, fmt.Errorf("%w: a root process needs the user postgres, which apt install postgresql creates", err)
	}
	return cred, nil
}
