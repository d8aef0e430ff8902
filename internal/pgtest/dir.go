package pgtest

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtemp"
)

// Dir returns a new folder directly under os.TempDir() that PostgreSQL's OS user
// owns and that everybody can enter, unlike t.TempDir(). When the test ends, or
// its process dies, whatever process has its working directory inside is stopped
// (a PostgreSQL server has it in its data directory) and the folder is removed.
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
