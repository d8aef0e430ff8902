package pgtest

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtemp"
)

// Dir creates a directory directly under os.TempDir(). Unlike with t.TempDir(), PostgreSQL's OS user owns the directory
// and all users can enter it. When the test ends or its process dies, the directory is removed, and every process whose
// working directory is inside it is stopped. That includes a PostgreSQL server whose data directory is there.
func Dir(tb testing.TB) string {
	tb.Helper()
	BinDir(tb)
	d, err := pgtemp.NewDir()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := d.Remove(); err != nil {
			tb.Error(err)
		}
	})
	return d.Path
}
