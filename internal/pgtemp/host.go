// Package pgtemp runs PostgreSQL servers that go with the process, however it ends: every folder
// has a small watcher that then stops what still runs inside it, and removes it.
//
// The servers trust everybody who can reach them, and don't fsync.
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

// BinDir returns the folder of the programs: of the version that XPD_PG names, or else the newest.
//
//nolint:gochecknoglobals // looked up once for each test process
var BinDir = sync.OnceValues(func() (string, error) {
	major := cmp.Or(os.Getenv("XPD_PG"), "1[578]")
	found, _ := filepath.Glob("/usr/lib/postgresql/" + major + "/bin/initdb") // a wrong pattern finds none
	if len(found) > 0 {
		return filepath.Dir(found[len(found)-1]), nil
	}
	if path, err := exec.LookPath("initdb"); err == nil && os.Getenv("XPD_PG") == "" {
		return filepath.Dir(path), nil
	}
	return "", errors.New("PostgreSQL is not installed, or not the one that XPD_PG names: apt install postgresql, or make deps")
})

// OSUser returns the OS user that PostgreSQL must run as: "postgres" if this
// process is root, whom PostgreSQL refuses, else "" for the user of this process.
func OSUser() string {
	if os.Geteuid() == 0 {
		return "postgres"
	}
	return ""
}

// Credential returns the identity of OSUser for a child process, or nil if it is
// the one of this process.
func Credential() (*syscall.Credential, error) {
	cred, err := osuser.Credential(OSUser())
	if err != nil {
		return nil, fmt.Errorf("%w: as root it takes the user that apt install postgresql makes", err)
	}
	return cred, nil
}
