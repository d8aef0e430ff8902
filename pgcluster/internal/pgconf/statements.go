package pgconf

import (
	"os"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// StatementsLibrary is the library that collects query statistics for pgctl tune.
const StatementsLibrary = "pg_stat_statements"

// statementsFile marks a data directory whose server preloads StatementsLibrary, unless users choose other libraries.
// The file is in PGDATA, so that clones inherit it. Older and adopted clusters do not have the file and load only the
// libraries that users configure.
const statementsFile = "xpd.statements"

// MarkStatements creates statementsFile in a new data directory.
func MarkStatements(files userfs.Owner, data string) error {
	return files.Replace(filepath.Join(data, statementsFile), nil)
}

// defaultLibraries returns the default shared_preload_libraries for a data directory that has statementsFile. It
// returns nil if the library is not installed, because PostgreSQL would not start. Some distributions package the
// contrib libraries separately.
func (c *UserSettings) defaultLibraries() map[string]string {
	c.mu.Lock()
	bin := c.binDir
	c.mu.Unlock()
	if !InitializedByXPD(c.opts.Data) || !hasLibrary(bin, StatementsLibrary) {
		return nil
	}
	return map[string]string{"shared_preload_libraries": StatementsLibrary}
}

// hasLibrary reports whether a library exists in one of the usual directories relative to PostgreSQL's binaries.
func hasLibrary(bin, name string) bool {
	program, err := filepath.EvalSymlinks(filepath.Join(bin, "postgres"))
	if err != nil {
		return false
	}
	for _, dir := range []string{"lib", "lib/postgresql", "lib/pgsql", "lib64/pgsql"} {
		if _, err := os.Stat(filepath.Join(filepath.Dir(program), "..", dir, name+".so")); err == nil {
			return true
		}
	}
	return false
}
