package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// codeCronJobs means that pg_cron cannot start jobs, or runs them on another server than the jobs name.
const codeCronJobs finding.Code = "XPD-D090"

// cronCheck reports the pg_cron jobs that the server's configuration keeps from working. Errors in a job's own SQL are not
// reported.
type cronCheck struct {
	publisher    *publisher
	dialer       *dialer
	userSettings *pgconf.UserSettings

	due time.Time
}

const (
	cronInterval = 10 * time.Second

	// cronDatabaseSQL returns pg_cron's database if pg_cron is loaded. pg_settings omits the settings of libraries that are not.
	cronDatabaseSQL = `SELECT datname::text FROM pg_settings JOIN pg_database ON datname = setting WHERE name = 'cron.database_name'`

	// unstartedJobsSQL lists the active jobs whose last run failed before its command began. It reads only the latest runs,
	// because pg_cron never deletes any.
	unstartedJobsSQL = `
SELECT format('job %s (%s)', jobid, split_part(return_message, ';', 1))
FROM cron.job JOIN (
	SELECT DISTINCT ON (jobid) jobid, status, return_message
	FROM (SELECT * FROM cron.job_run_details ORDER BY runid DESC LIMIT 1000) latest
	WHERE status IN ('succeeded', 'failed') ORDER BY jobid, runid DESC
) last USING (jobid)
WHERE active AND status = 'failed' AND return_message ~ '^(connection failed|job startup timeout|could not start background process)'
ORDER BY jobid`

	// remoteJobsSQL lists the active jobs that name a host other than this server or the members in $1, if pg_cron ignores hosts.
	remoteJobsSQL = `
SELECT format('job %s (%s)', jobid, nodename) FROM cron.job
WHERE active AND current_setting('cron.use_background_workers')::bool
  AND nodename !~ '^(|localhost|127\..*|::1|[/@].*)$' AND nodename <> ALL ($1)
ORDER BY jobid`
)

func (c *cronCheck) run(ctx context.Context, conn *pgx.Conn, isPrimary bool) error {
	if !isPrimary {
		c.publisher.publishFindings(nil, codeCronJobs)
		return nil
	}
	if time.Now().Before(c.due) {
		return nil
	}
	c.due = time.Now().Add(cronInterval)
	databases, err := queryStrings(ctx, conn, cronDatabaseSQL)
	var findings []finding.Finding
	if len(databases) > 0 {
		err = c.dialer.withDatabase(ctx, databases[0], func(conn *pgx.Conn) error {
			findings, err = c.inspectJobs(ctx, conn)
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("check the jobs of pg_cron: %w", err)
	}
	c.publisher.publishFindings(findings, codeCronJobs)
	return nil
}

// inspectJobs returns the findings about the jobs in the database of conn.
func (c *cronCheck) inspectJobs(ctx context.Context, conn *pgx.Conn) ([]finding.Finding, error) {
	// Without the extension, any user could have created the relations that the next queries read.
	if created, err := queryStrings(ctx, conn, "SELECT extname::text FROM pg_extension WHERE extname = 'pg_cron'"); len(created) == 0 {
		return nil, err
	}
	if _, err := conn.Exec(ctx, "SET lock_timeout = '200ms'"); err != nil {
		return nil, err
	}
	unstarted, err := queryStrings(ctx, conn, unstartedJobsSQL)
	if err != nil {
		return nil, err
	}
	var hosts []string
	for _, m := range c.userSettings.MembersOfAllSites() {
		hosts = append(hosts, m.Host)
	}
	rows, _ := conn.Query(ctx, remoteJobsSQL, hosts) // CollectRows returns the error
	remote, err := pgx.CollectRows(rows, pgx.RowTo[string])
	return slices.Concat(
		finding.WarnAbout(unstarted, codeCronJobs, "pg_cron could not start the last run of these jobs",
			"if cron.use_background_workers is off, turn it on with pgctl settings set; otherwise, raise max_worker_processes; "+
				"then run pgctl restart --all"),
		finding.WarnAbout(remote, codeCronJobs, "these pg_cron jobs name another server, but background workers run every job on this server",
			"unschedule the jobs, or set their nodename in cron.job to localhost; to run jobs on other servers, set cron.use_background_workers=off"),
	), err
}
