-- Returns the server-wide statistics as one JSON value. $1 lists the settings to read. $2 is xpd's admin role, whose transactions are excluded.
SELECT row_to_json(s) FROM (
SELECT
	now() AS at,
	pg_is_in_recovery() AS standby,
	(SELECT json_object_agg(name, setting) FROM pg_settings WHERE name = ANY ($1::text[])) AS settings,
	(SELECT coalesce(json_agg(name ORDER BY name), '[]') FROM pg_settings WHERE pending_restart) AS pending,
	(SELECT coalesce(json_agg(format('%s line %s: %s', regexp_replace(sourcefile, '.*/', ''), sourceline,
			CASE WHEN error = 'setting could not be applied' THEN format('invalid value for %s: %L', name, setting) ELSE error END)), '[]')
		FROM pg_file_settings f WHERE error IS NOT NULL -- A valid value that is pending a restart also has an error, so exclude it.
			AND NOT EXISTS (SELECT FROM pg_settings s WHERE lower(s.name) = lower(f.name) AND s.pending_restart OFFSET 0)) AS faults,
	(SELECT coalesce(json_agg(coalesce(address || coalesce('/' || netmask, ''), type)), '[]') FROM pg_hba_file_rules
		WHERE auth_method = 'trust' AND type <> 'local' AND address NOT IN ('127.0.0.1', '::1', 'localhost')) AS trusted,
	(SELECT coalesce(json_agg(c), '[]') FROM (
		SELECT coalesce(quote_ident(r.rolname), '') AS role, coalesce(quote_ident(d.datname), '') AS database, setting
		FROM pg_db_role_setting s LEFT JOIN pg_roles r ON r.oid = s.setrole LEFT JOIN pg_database d ON d.oid = s.setdatabase,
			unnest(setconfig) AS setting) c) AS chosen,
	(SELECT row_to_json(w) FROM ({writer}) w) AS writer,
	(SELECT row_to_json(w) FROM (
		SELECT stats_reset AS since, wal_bytes AS bytes, wal_records AS records, wal_fpi AS images, wal_buffers_full AS "full" FROM pg_stat_wal) w) AS wal,
	(SELECT row_to_json(a) FROM (
		SELECT archived_count AS done, failed_count AS failed, last_archived_time AS last_done, last_failed_time AS last_fail,
			coalesce(last_failed_wal, '') AS file,
			CASE WHEN current_setting('archive_mode') = 'off' THEN 0
				ELSE (SELECT count(*) FROM pg_ls_archive_statusdir() f WHERE f.name LIKE '%.ready') END AS ready
		FROM pg_stat_archiver) a) AS archive,
	(SELECT json_agg(c) FROM (SELECT name, stats_reset AS since, blks_hit AS hit, blks_read AS read FROM pg_stat_slru) c) AS caches,
	(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend') AS sessions,
	(SELECT coalesce(json_agg(a), '[]') FROM (
		SELECT pid, coalesce(datname, '') AS database, coalesce(quote_ident(usename), '') AS user, application_name AS application, coalesce(state, '') AS state,
			extract(epoch FROM clock_timestamp() - xact_start) AS age, extract(epoch FROM clock_timestamp() - state_change) AS idle,
			greatest(age(backend_xmin), age(backend_xid), 0) AS horizon
		FROM pg_stat_activity
		WHERE backend_type = 'client backend' AND usename IS DISTINCT FROM $2 AND xact_start IS NOT NULL AND pid <> pg_backend_pid()
		ORDER BY xact_start LIMIT 100) a) AS open,
	(SELECT coalesce(json_agg(w), '[]') FROM (
		SELECT l.pid, coalesce(d.datname, '') AS database, l.mode,
			coalesce(extract(epoch FROM clock_timestamp() - l.waitstart), 0) AS age, pg_blocking_pids(l.pid) AS blockers
		FROM pg_locks l LEFT JOIN pg_database d ON d.oid = l.database
		WHERE NOT l.granted ORDER BY l.waitstart LIMIT 100) w) AS waits,
	(SELECT coalesce(json_agg(p), '[]') FROM (
		SELECT quote_literal(gid) AS name, database, owner, extract(epoch FROM clock_timestamp() - prepared) AS age, age(transaction) AS horizon
		FROM pg_prepared_xacts ORDER BY prepared LIMIT 100) p) AS prepared,
	(SELECT coalesce(json_agg(r), '[]') FROM (
		SELECT slot_name AS name, slot_type AS kind, active, coalesce(wal_status, '') AS status,
			coalesce(pg_wal_lsn_diff(coalesce(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn), restart_lsn), 0)::bigint AS retained,
			greatest(age(xmin), age(catalog_xmin), 0) AS horizon
		FROM pg_replication_slots LIMIT 100) r) AS slots,
	(SELECT coalesce(json_agg(r), '[]') FROM (
		SELECT application_name AS name, greatest(coalesce(pg_wal_lsn_diff(sent_lsn, replay_lsn), 0), 0)::bigint AS behind,
			coalesce(extract(epoch FROM replay_lag), 0) AS lag, greatest(age(backend_xmin), 0) AS horizon
		FROM pg_stat_replication WHERE state = 'streaming') r) AS receivers,
	(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'autovacuum worker') AS vacuums,
	(SELECT coalesce(json_agg(r), '[]') FROM (
		SELECT quote_ident(rolname) AS role, rolconnlimit AS limit, (SELECT count(*) FROM pg_stat_activity a WHERE a.usesysid = r.oid) AS used
		FROM pg_roles r WHERE rolconnlimit > 0 AND rolcanlogin) r) AS roles
) s
