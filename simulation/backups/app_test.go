package backups_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/internal/appschema"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// startWithBackups starts a cluster that has the sample application and a first backup in each of
// the given number of repositories. It returns the directories of those repositories.
func startWithBackups(t *testing.T, repositories int) (*bed, []string) {
	t.Helper()
	b := newBed(t, localcluster.Options{Settings: []string{"archive_mode=on"}}).start()
	b.installApp()
	shared, set := b.makeRepositoryDir(), []string{"backup", "set", "-y", "--max-waiting-mb=128", "--test-every=0"}
	var dirs []string
	for _, name := range []string{"one", "two"}[:repositories] {
		dirs = append(dirs, filepath.Join(shared, name))
		set = append(set, "--repository", filepath.Join(shared, name))
	}
	b.pgctl(set...)
	for i := range dirs {
		b.awaitRunIn(i+1, pgcluster.JobFull, time.Time{})
	}
	return b, dirs
}

func (b *bed) installApp() {
	b.t.Helper()
	b.sql(appschema.CreateRoleSQL, appschema.CreateDatabaseSQL)
	b.appSQL(appschema.SchemaSQL)
}

// connectToApp opens a superuser's session in the application's database.
func (b *bed) connectToApp(id pgcluster.NodeID) *pgx.Conn {
	b.t.Helper()
	admin, err := b.Admin(b.timeoutContext(), id)
	testkit.NoError(b.t, err)
	config := admin.Config()
	config.Database, config.RuntimeParams["synchronous_commit"] = appschema.Database, "on"
	conn, err := pgx.ConnectConfig(b.timeoutContext(), config)
	testkit.NoError(b.t, errors.Join(err, admin.Close(b.t.Context())))
	return conn
}

// appSQL runs statements in the application's database on the primary.
func (b *bed) appSQL(statements ...string) {
	b.t.Helper()
	conn := b.connectToApp(b.primary())
	defer conn.Close(b.t.Context())
	for _, s := range statements {
		_, err := conn.Exec(b.t.Context(), s)
		testkit.NoError(b.t, err)
	}
}

// queryApp returns the text that a query in the application's database on the primary returns.
func (b *bed) queryApp(sql string) string {
	b.t.Helper()
	conn := b.connectToApp(b.primary())
	defer conn.Close(b.t.Context())
	var text string
	testkit.NoError(b.t, conn.QueryRow(b.t.Context(), sql).Scan(&text))
	return text
}

// writeApp changes every kind of table, and returns the new checksum of the application's data.
func (b *bed) writeApp() string {
	b.t.Helper()
	b.appSQL(appschema.WriteSQL)
	return b.queryApp(appschema.ChecksumSQL)
}

// expectRestored restores to a directory, and compares the checksum of the application's data there.
func (b *bed) expectRestored(checksum string, args ...string) {
	b.t.Helper()
	dir := filepath.Join(b.baseDir, "look")
	b.pgctl(append([]string{"restore", "--to", dir}, args...)...)
	defer b.removeRestoredCopy(dir)
	var got string
	conn, err := pgx.Connect(b.t.Context(), "user=xpd_admin port=5432 dbname="+appschema.Database+" host="+dir)
	if err == nil {
		err = errors.Join(conn.QueryRow(b.t.Context(), appschema.ChecksumSQL).Scan(&got), conn.Close(b.t.Context()))
	}
	if err != nil || got != checksum {
		b.t.Errorf("after a restore with %v the application has\n%s (error: %v), want\n%s", args, got, err, checksum)
	}
}

// switchWAL completes the current WAL segment, and returns its name.
func (b *bed) switchWAL() string {
	b.t.Helper()
	return queryNode[string](b, b.primary(), "SELECT pg_walfile_name(pg_switch_wal() - 1) FROM pg_logical_emit_message(false, 'test', '')")
}

// awaitArchived waits until a repository has a WAL segment, and returns the path of the file.
func (b *bed) awaitArchived(repository, segment string) string {
	b.t.Helper()
	var found []string
	b.await(segment+" in "+repository, func() bool {
		found, _ = filepath.Glob(filepath.Join(repository, "archive", "xpd", "*", "*", segment+"-*.zst"))
		return len(found) > 0
	})
	return found[0]
}

// restoreCluster replaces the cluster's data, and waits until all nodes have the restored data.
func (b *bed) restoreCluster(args ...string) {
	b.t.Helper()
	began := time.Now()
	b.pgctl(append([]string{"restore", "--cluster", "--primary", string(b.primary())}, args...)...)
	b.ready()
	b.awaitRun(pgcluster.JobFull, began)
}

func (b *bed) readFile(path ...string) string {
	b.t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	testkit.NoError(b.t, err)
	return string(content)
}
