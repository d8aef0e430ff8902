-- Returns the statistics of all databases that allow connections, as one JSON value.
SELECT coalesce(json_agg(d), '[]') FROM (
SELECT d.datname AS name, quote_ident(d.datname) AS quoted, s.stats_reset AS since, age(d.datfrozenxid) AS xid_age, mxid_age(d.datminmxid) AS mxid_age,
	coalesce(d.datcollversion, '') AS collation, coalesce(pg_database_collation_actual_version(d.oid), '') AS collation_is,
	s.xact_commit AS commits, s.xact_rollback AS rollbacks, s.blks_hit AS hit, s.blks_read AS read,
	s.blk_read_time / 1000 AS read_time, s.active_time / 1000 AS active_time, s.temp_files, s.temp_bytes, s.deadlocks,
	coalesce(s.checksum_failures, 0) AS corrupt, s.sessions, s.session_time / 1000 AS session_time, s.conflicts
FROM pg_database d JOIN pg_stat_database s ON s.datid = d.oid
WHERE d.datallowconn ORDER BY d.datname
) d
