package pgmetrics

import (
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// maxValues limits the number of distinct values of a label.
const maxValues = 200

// queryGroup is one query for a group of metrics. Its text columns become labels. Each other column becomes a metric named
// prefix plus the column's name. A NULL value produces no sample.
type queryGroup struct {
	name     string // the value of the label "part"
	prefix   string
	sql      string
	counters string        // a pattern for the columns that are counters, in addition to those ending in _total
	server   bool          // postgres_exporter gives these metrics the label "server"
	every    time.Duration // the minimum interval for a query that does more than read shared memory
}

// The minimum intervals for expensive queries.
const (
	expensiveInterval = 15 * time.Second
	sizeInterval      = time.Minute // for queries that stat every file
)

// allQueryGroups returns all queries for a PostgreSQL version, the cheap queries first.
func allQueryGroups(v pgcluster.Version) []queryGroup {
	groups := append(serverQueries(v), replicationQueries()...)
	return append(append(groups, databaseQueries(v)...), expensiveQueries()...)
}

func limitSQL() string { return " LIMIT " + strconv.Itoa(maxValues) }

// databasesSQL returns a subquery for the databases that get labels. The selection is stable and includes xpd's
// database.
func databasesSQL() string {
	return `(SELECT * FROM pg_database ORDER BY datname <> current_database(), oid` + limitSQL() + `) d`
}

// tablesSQL returns a join clause for the tables of xpd's database that get labels: the largest tables as of the last
// vacuum.
func tablesSQL() string {
	return `(SELECT c.oid AS relid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind IN ('r', 'm', 'p') AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')
		ORDER BY relpages DESC, c.oid` + limitSQL() + `) largest USING (relid)`
}

const (
	statsResetSQL  = `coalesce(floor(extract(epoch FROM stats_reset)), 0)`
	walPositionSQL = `(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_lsn() END)`
	tableLabelsSQL = `current_database() AS datname, schemaname, relname`
)

func serverQueries(v pgcluster.Version) []queryGroup {
	// written lists the columns of pg_stat_bgwriter that all versions have.
	const written = `buffers_clean AS buffers_clean_total, maxwritten_clean AS maxwritten_clean_total, buffers_alloc AS buffers_alloc_total, ` +
		statsResetSQL + ` AS stats_reset_total`
	groups := []queryGroup{
		{name: "version", prefix: "pg_", server: true, sql: `
			SELECT version(), split_part(current_setting('server_version'), ' ', 1) || '.0' AS short_version, 1 AS static`},
		{name: "postmaster", prefix: "pg_postmaster_", sql: `SELECT extract(epoch FROM pg_postmaster_start_time()) AS start_time_seconds`},
		{name: "transactions", prefix: "pg_", sql: `
			SELECT count(*) AS long_running_transactions,
				extract(epoch FROM clock_timestamp() - min(xact_start)) AS long_running_transactions_oldest_timestamp_seconds
			FROM pg_stat_activity WHERE xact_start IS NOT NULL AND state IS DISTINCT FROM 'idle' AND query NOT LIKE 'autovacuum:%'`},
		{name: "archiver", prefix: "pg_stat_archiver_", server: true, counters: `_count$`, sql: `
			SELECT archived_count, failed_count, coalesce(extract(epoch FROM now() - last_archived_time), 'NaN') AS last_archive_age FROM pg_stat_archiver`},
	}
	if !v.Checkpointer {
		return append(groups, queryGroup{name: "bgwriter", prefix: "pg_stat_bgwriter_", sql: `
			SELECT checkpoints_timed AS checkpoints_timed_total, checkpoints_req AS checkpoints_req_total,
				checkpoint_write_time AS checkpoint_write_time_total, checkpoint_sync_time AS checkpoint_sync_time_total,
				buffers_checkpoint AS buffers_checkpoint_total, buffers_backend AS buffers_backend_total,
				buffers_backend_fsync AS buffers_backend_fsync_total, ` + written + ` FROM pg_stat_bgwriter`})
	}
	return append(groups,
		queryGroup{name: "bgwriter", prefix: "pg_stat_bgwriter_", sql: `SELECT ` + written + ` FROM pg_stat_bgwriter`},
		queryGroup{name: "checkpointer", prefix: "pg_stat_checkpointer_", sql: `
			SELECT num_timed AS num_timed_total, num_requested AS num_requested_total, restartpoints_timed AS restartpoints_timed_total,
				restartpoints_req AS restartpoints_req_total, restartpoints_done AS restartpoints_done_total, write_time AS write_time_total,
				sync_time AS sync_time_total, buffers_written AS buffers_written_total, ` + statsResetSQL + ` AS stats_reset_total
			FROM pg_stat_checkpointer`})
}

func replicationQueries() []queryGroup {
	slots := `(SELECT * FROM pg_replication_slots ORDER BY slot_type DESC, slot_name` + limitSQL() + `) s`
	return []queryGroup{
		{name: "replay", prefix: "pg_replication_", sql: `
			SELECT standby AS is_replica, age AS last_replay_seconds,
				CASE WHEN standby AND (pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn()) IS NOT TRUE THEN age ELSE 0 END AS lag_seconds
			FROM pg_is_in_recovery() standby, greatest(0, extract(epoch FROM now() - pg_last_xact_replay_timestamp())) age`},
		{name: "senders", prefix: "pg_stat_replication_", server: true, sql: `
			SELECT application_name, host(client_addr) AS client_addr, state, '' AS slot_name, floor(extract(epoch FROM reply_time)) AS reply_time,
				` + walPositionSQL + ` - '0/0' AS pg_current_wal_lsn_bytes, ` + walPositionSQL + ` - replay_lsn AS pg_wal_lsn_diff
			FROM pg_stat_replication ORDER BY backend_start` + limitSQL()},
		// postgres_exporter has no metric for how long commits wait for a standby.
		{name: "standbys", prefix: "xpd_postgres_standby_", sql: `
			SELECT application_name AS node, stage, coalesce(extract(epoch FROM lag), 0) AS lag_seconds
			FROM pg_stat_replication, LATERAL (VALUES ('write', write_lag), ('flush', flush_lag), ('replay', replay_lag)) l (stage, lag)
			WHERE usename = '` + pgconf.ReplicationRole + `' AND state = 'streaming' AND flush_lsn IS NOT NULL`},
		{name: "slots", prefix: "pg_replication_slots_", server: true, sql: `
			SELECT slot_name, database, active, coalesce(` + walPositionSQL + ` - restart_lsn, 'NaN') AS pg_wal_lsn_diff FROM ` + slots},
		{name: "slot_positions", prefix: "pg_replication_slot_", sql: `
			SELECT slot_name, slot_type, active AS slot_is_active, safe_wal_size AS safe_wal_size_bytes,
				coalesce(` + walPositionSQL + ` - '0/0', 0) AS slot_current_wal_lsn,
				CASE WHEN active THEN coalesce(confirmed_flush_lsn - '0/0', 0) END AS slot_confirmed_flush_lsn
			FROM ` + slots},
		{name: "slot_states", prefix: "pg_replication_slot_", sql: `
			SELECT slot_name, slot_type, wal_status, 1 AS wal_status FROM ` + slots + ` WHERE wal_status IS NOT NULL`},
	}
}

func databaseQueries(v pgcluster.Version) []queryGroup {
	logical := ""
	if v.DecodesOnStandby {
		logical = ", confl_active_logicalslot"
	}
	return []queryGroup{
		{name: "databases", prefix: "pg_stat_database_", counters: `^(xact|blks?|tup|temp)_|^(conflicts|deadlocks|stats_reset)$`, sql: `
			SELECT datid::text, s.datname, numbackends, xact_commit, xact_rollback, blks_read, blks_hit, tup_returned, tup_fetched,
				tup_inserted, tup_updated, tup_deleted, conflicts, temp_files, temp_bytes, deadlocks, blk_read_time, blk_write_time,
				active_time / 1000 AS active_time_seconds_total, ` + statsResetSQL + ` AS stats_reset
			FROM pg_stat_database s JOIN ` + databasesSQL() + ` ON d.oid = datid`},
		{name: "conflicts", prefix: "pg_stat_database_conflicts_", server: true, counters: `.`, sql: `
			SELECT datid::text, s.datname, confl_tablespace, confl_lock, confl_snapshot, confl_bufferpin, confl_deadlock` + logical + `
			FROM pg_stat_database_conflicts s JOIN ` + databasesSQL() + ` ON d.oid = datid`},
		{name: "limits", prefix: "pg_database_", sql: `
			SELECT datname, datconnlimit AS connection_limit,
				CASE WHEN datallowconn THEN age(datfrozenxid) END AS wraparound_age_datfrozenxid_seconds,
				CASE WHEN datallowconn THEN mxid_age(datminmxid) END AS wraparound_age_datminmxid_seconds
			FROM ` + databasesSQL()},
		// Clients choose their own application names, some one per process, so rare names are grouped as "(other)".
		{name: "activity", prefix: "pg_stat_activity_", server: true, sql: `
			WITH a AS (
				SELECT datid, state, usename, application_name, backend_type, wait_event_type, wait_event, xact_start FROM pg_stat_activity
			), users AS (
				SELECT usename FROM a GROUP BY 1 ORDER BY count(*) DESC, 1 ` + limitSQL() + ` - 1
			), programs AS (
				SELECT application_name FROM a GROUP BY 1 ORDER BY count(*) DESC, 1 ` + limitSQL() + ` - 1
			)
			SELECT datname, s.state, backend_type, wait_event_type, wait_event,
				CASE WHEN usename IS NULL OR usename IN (TABLE users) THEN usename ELSE '(other)' END AS usename,
				CASE WHEN application_name IS NULL OR application_name IN (TABLE programs) THEN application_name ELSE '(other)' END AS application_name,
				count(a.datid) AS count, coalesce(extract(epoch FROM now() - min(xact_start)), 0) AS max_tx_duration
			FROM ` + databasesSQL() + `
			CROSS JOIN unnest('{active, idle, idle in transaction, idle in transaction (aborted), fastpath function call, disabled}'::text[]) s (state)
			LEFT JOIN a ON a.datid = d.oid AND a.state = s.state
			GROUP BY 1, 2, 3, 4, 5, 6, 7`},
	}
}

func expensiveQueries() []queryGroup {
	// last returns the columns for the time of the last run of an operation, and for the number of runs.
	last := func(operation string) string {
		return `coalesce(floor(extract(epoch FROM last_` + operation + `)), 0) AS last_` + operation + `, ` + operation + `_count`
	}
	return []queryGroup{
		// Reading pg_locks briefly blocks all sessions.
		{name: "locks", prefix: "pg_locks_", every: expensiveInterval, sql: `
			SELECT datname, m.mode, count(l.database) AS count
			FROM ` + databasesSQL() + `
			CROSS JOIN (SELECT kind || 'lock' FROM unnest('{accessshare, rowshare, rowexclusive, shareupdateexclusive, share,
				sharerowexclusive, exclusive, accessexclusive, siread}'::text[]) kind) m (mode)
			LEFT JOIN pg_locks l ON l.database = d.oid AND lower(l.mode) = m.mode
			GROUP BY 1, 2`},
		// Exclude the settings that this session has overridden, because they differ from the server's values.
		{name: settingsGroup, prefix: "pg_settings_", server: true, every: expensiveInterval, sql: `
			SELECT name, unit, CASE setting WHEN 'on' THEN 1 WHEN 'off' THEN 0 ELSE setting::float8 END AS value FROM pg_settings
			WHERE vartype IN ('bool', 'integer', 'real') AND source NOT IN ('client', 'session') AND name <> 'transaction_read_only'`},
		{name: "wal", prefix: "pg_wal_", every: expensiveInterval, sql: `
			SELECT count(*) AS segments, sum(size) AS size_bytes FROM pg_ls_waldir() WHERE length(name) = 24 AND name !~ '[^0-9A-F]'`},
		{name: "tables", prefix: "pg_stat_user_tables_", every: expensiveInterval, counters: `^(seq|idx|n_tup)_|_count$`, sql: `
			SELECT ` + tableLabelsSQL + `, seq_scan, seq_tup_read, coalesce(idx_scan, 0) AS idx_scan, coalesce(idx_tup_fetch, 0) AS idx_tup_fetch,
				n_tup_ins, n_tup_upd, n_tup_del, n_tup_hot_upd, n_live_tup, n_dead_tup, n_mod_since_analyze,
				` + last("vacuum") + `, ` + last("autovacuum") + `, ` + last("analyze") + `, ` + last("autoanalyze") + `
			FROM pg_stat_user_tables JOIN ` + tablesSQL()},
		{name: "table_blocks", prefix: "pg_statio_user_tables_", every: expensiveInterval, counters: `.`, sql: `
			SELECT ` + tableLabelsSQL + `, heap_blks_read AS heap_blocks_read, heap_blks_hit AS heap_blocks_hit,
				coalesce(idx_blks_read, 0) AS idx_blocks_read, coalesce(idx_blks_hit, 0) AS idx_blocks_hit,
				coalesce(toast_blks_read, 0) AS toast_blocks_read, coalesce(toast_blks_hit, 0) AS toast_blocks_hit,
				coalesce(tidx_blks_read, 0) AS tidx_blocks_read, coalesce(tidx_blks_hit, 0) AS tidx_blocks_hit
			FROM pg_statio_user_tables JOIN ` + tablesSQL()},
		{name: "database_sizes", prefix: "pg_database_", every: sizeInterval, sql: `SELECT datname, pg_database_size(oid) AS size_bytes FROM ` + databasesSQL()},
		// This query is separate, because it is the only one that needs locks on the tables.
		{name: "table_sizes", prefix: "pg_stat_user_tables_", every: sizeInterval, sql: `
			SELECT ` + tableLabelsSQL + `, pg_total_relation_size(relid) AS size_bytes FROM pg_stat_user_tables JOIN ` + tablesSQL()},
	}
}
