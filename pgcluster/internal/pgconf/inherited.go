package pgconf

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// FetchInheritedFiles copies the configuration that a clone inherits from its upstream into the data directory data. These files are
// not in the WAL, so a copy from before the adoption lacks them.
func FetchInheritedFiles(ctx context.Context, upstream *pgx.Conn, files userfs.Owner, data string) error {
	for _, name := range []string{adoptedFile, noProgramsFile, "postgresql.auto.conf"} {
		var content []byte
		var found bool
		err := upstream.QueryRow(ctx, "SELECT f, f IS NOT NULL FROM pg_read_binary_file($1, 0, 16 << 20, true) f", name).Scan(&content, &found)
		if err == nil && found {
			err = files.Replace(filepath.Join(data, name), content)
		}
		if err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
	}
	return nil
}

// FormatSettings renders settings in the syntax of postgresql.conf, sorted by name.
func FormatSettings(settings map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&b, "%s = %s\n", name, quoteSetting(settings[name]))
	}
	return b.String()
}
