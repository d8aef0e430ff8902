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

// initdbScript wraps initdb. It runs initdb once for each set of arguments, and copies the cached result. agentBinDir
// replaces REAL with the path of the real initdb, and TEMPLATES with the directory of the cache.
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

// AgentBinDir is like BinDir, but for tests that run xpd's PostgreSQL agent. Its initdb copies a cached data directory,
// which is ten times faster. As a result, clusters with the same initdb arguments have the same system identifier.
func AgentBinDir(tb testing.TB) string {
	tb.Helper()
	BinDir(tb)
	d, err := agentBinDir()
	if err != nil {
		tb.Fatal(err)
	}
	return d.Path
}

//nolint:gochecknoglobals // The directory is created once per test process, and is removed when the process ends.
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
