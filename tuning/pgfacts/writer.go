package pgfacts

import (
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// WriterSQL returns a query for one row of checks.Writer, using the statistics views of c's server version.
func WriterSQL(c *pgx.Conn) string {
	if v, _ := pgcluster.ParseVersion(c.PgConn().ParameterStatus("server_version")); !v.Checkpointer { // A version that is too old to parse takes this branch too.
		return `
SELECT stats_reset AS since, checkpoints_timed AS timed, checkpoints_req AS requested, buffers_checkpoint AS written, buffers_clean AS cleaned,
	maxwritten_clean AS stopped, buffers_backend AS backends, buffers_backend_fsync AS synced
FROM pg_stat_bgwriter`
	}
	return `
SELECT c.stats_reset AS since, num_timed AS timed, num_requested AS requested, buffers_written AS written, buffers_clean AS cleaned,
	maxwritten_clean AS stopped, backends, synced
FROM pg_stat_checkpointer c, pg_stat_bgwriter, (
	SELECT coalesce(sum(writes), 0) AS backends, coalesce(sum(fsyncs), 0) AS synced
	FROM pg_stat_io WHERE object = 'relation' AND backend_type NOT IN ('checkpointer', 'background writer', 'standalone backend')
) others`
}
