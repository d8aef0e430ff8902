package pgconf

import (
	"os"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// StatementsLibrary counts statements and their times, for pgctl tune.
const StatementsLibrary = "pg_stat_statements"

// statementsFile marks data that are to be served with StatementsLibrary unless people choose
// other libraries. It is in PGDATA, so that a clone has it, too; clusters that were there
// before it, and adopted ones, lack it and load what their people say.
const statementsFile = "xpd.statements"

// MarkStatements marks a new data directory.
func MarkStatements(files userfs.Owner, data string) error {
	return files.Replace(filepath.Join(data, statementsFile), nil)
}

// libraries returns what data that are marked are served with. Some systems have PostgreSQL's
// contributed libraries in a package of their own, without which it would not start.
func (c *Choices) libraries() map[string]string {
	c.mu.Lock()
	bin := c.binDir
	c.mu.Unlock()
	if !Began(c.o.Data) || !hasLibrary(bin, StatementsLibrary) {
		return nil
	}
	return map[string]string{"shared_preload_libraries": StatementsLibrary}
}

// hasLibrary looks where packages put PostgreSQL's libraries, beside its programs.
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
