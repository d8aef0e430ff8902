package pgtest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtemp"
)

// initdbScript runs initdb once for all that give it the same arguments.
const initdbScript = `#!/bin/sh
set -e
real=REAL templates=TEMPLATES
[ "$1" = -D ] || exec "$real" "$@"
to=$2
shift 2
made=$templates/$(echo "$*" | cksum | tr ' ' -)
exec 9>>"$made.lock"
flock 9
[ -d "$made" ] || { "$real" -D "$made.new" --no-sync "$@" && mv "$made.new" "$made"; }
mkdir -p "$to"
exec cp -a "$made/." "$to"
`

// AgentBinDir is BinDir for agents under test: initdb copies there what it made before, which
// takes a tenth of the time. So all their clusters have one system id.
func AgentBinDir(tb testing.TB) string {
	tb.Helper()
	BinDir(tb)
	d, err := agentBinDir()
	if err != nil {
		tb.Fatal(err)
	}
	return d.Path
}

//nolint:gochecknoglobals // made once for each test process, with which it goes
var agentBinDir = sync.OnceValues(func() (*pgtemp.Dir, error) {
	bin, err := pgtemp.BinDir()
	if err != nil {
		return nil, err
	}
	d, err := pgtemp.NewDir()
	if err != nil {
		return nil, err
	}
	programs, err := filepath.Glob(filepath.Join(bin, "*"))
	for _, program := range programs {
		if name := filepath.Base(program); name != "initdb" {
			err = errors.Join(err, os.Symlink(program, filepath.Join(d.Path, name)))
		}
	}
	script := strings.NewReplacer("REAL", filepath.Join(bin, "initdb"), "TEMPLATES", d.Path).Replace(initdbScript)
	return d, errors.Join(err, os.WriteFile(filepath.Join(d.Path, "initdb"), []byte(script), 0o755))
})
