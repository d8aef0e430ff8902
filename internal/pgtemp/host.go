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

// BinDir returns the directory of the PostgreSQL binaries: that of the major version in XPD_PG, or else the directory in
// XPD_PG_BIN, or else that of the newest installed version. Like xpd, it prefers the tested versions.
//
//nolint:gochecknoglobals // looked up once for each test process
var BinDir = sync.OnceValues(func() (string, error) {
	major := os.Getenv("XPD_PG")
	if dir := os.Getenv("XPD_PG_BIN"); dir != "" && major == "" {
		if _, err := os.Stat(filepath.Join(dir, "initdb")); err != nil {
			return "", fmt.Errorf("XPD_PG_BIN must be the directory of the PostgreSQL binaries: %w", err)
		}
		return filepath.Abs(dir)
	}
	for _, pattern := range []string{"1[578]", "16"} {
		found, _ := filepath.Glob("/usr/lib/postgresql/" + cmp.Or(major, pattern) + "/bin/initdb") // an invalid pattern matches nothing
		if len(found) > 0 {
			return filepath.Dir(found[len(found)-1]), nil
		}
	}
	if path, err := exec.LookPath("initdb"); err == nil && major == "" {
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
