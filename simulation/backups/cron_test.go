package backups_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/appschema"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// pg_cron's launcher keeps a session in the database, and the extension refuses to be created in any other database.
func TestRestore_databaseWithCronJobs(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b := newBed(t, localcluster.Options{Settings: []string{"archive_mode=on", "shared_preload_libraries=pg_cron", "cron.database_name=" + appschema.Database}}).start()
	b.installApp()
	b.appSQL("CREATE EXTENSION pg_cron", "GRANT USAGE ON SCHEMA cron TO "+appschema.Owner, "SELECT cron.schedule('nightly', '0 3 29 2 *', 'SELECT 1')")
	b.pgctl("backup", "set", "-y", "--test-every=0", "--repository", b.makeRepositoryDir())
	b.awaitRun(pgcluster.JobFull, time.Time{})
	b.sql("SELECT pg_create_restore_point('scheduled')")
	b.appSQL("SELECT cron.unschedule('nightly')")

	b.pgctl("restore", "-y", "--restore-point=scheduled", "--database", appschema.Database)
	b.appSQL("SELECT cron.schedule('later', '0 4 29 2 *', 'SELECT 2')")
	const jobs = "SELECT string_agg(jobname, ', ' ORDER BY jobid) || ', ' || has_schema_privilege('app_owner', 'cron', 'USAGE') FROM cron.job"
	if got := b.queryApp(jobs); got != "nightly, later, true" {
		t.Errorf("the jobs and the privilege are %q", got)
	}
	b.expect(0, []string{"restore", "--from", "dbname=" + appschema.Database, "--database", appschema.Database, "--as", "app_copy"}, "pg_cron and its jobs are not restored")
}
