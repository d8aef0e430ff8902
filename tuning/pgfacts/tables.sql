-- Returns the largest tables of a database. $1 is the maximum number of tables.
WITH setting AS (
	SELECT current_setting('autovacuum_vacuum_threshold')::float8 AS threshold, current_setting('autovacuum_vacuum_scale_factor')::float8 AS scale
), large AS (
	SELECT c.*, (SELECT json_object_agg(split_part(o, '=', 1), substr(o, strpos(o, '=') + 1)) FROM unnest(c.reloptions) o) AS options
	FROM pg_class c
	WHERE c.relkind IN ('r', 'm', 'p') AND c.relpersistence <> 't' AND c.relnamespace <> 'information_schema'::regnamespace AND c.relnamespace <> 'pg_catalog'::regnamespace
	ORDER BY c.relpages DESC, c.oid LIMIT $1
)
SELECT coalesce(json_agg(t), '[]') FROM (
SELECT c.oid::bigint AS id, quote_ident(n.nspname) || '.' || quote_ident(c.relname) AS name, c.relpages::bigint * current_setting('block_size')::bigint AS size,
	c.reltuples AS rows, c.relkind AS kind, coalesce((c.options ->> 'fillfactor')::int, 100) AS fill,
	(SELECT coalesce(sum(stawidth * (1 - stanullfrac)), 0) FROM pg_statistic a WHERE a.starelid = c.oid AND NOT a.stainherit) AS width,
	c.relkind = 'm' OR c.relreplident IN ('f', 'i') OR EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisprimary) AS identified,
	lower(coalesce(c.options ->> 'autovacuum_enabled', 'true')) IN ('false', 'off', 'no', '0', 'f', 'n') AS manual,
	CASE WHEN c.relfrozenxid = '0' THEN 0 ELSE age(c.relfrozenxid) END AS xid_age,
	CASE WHEN c.relminmxid = '0' THEN 0 ELSE mxid_age(c.relminmxid) END AS mxid_age,
	s.seq_scan AS scans, s.seq_tup_read AS scan_rows, s.idx_scan AS lookups, s.n_tup_upd AS updates, s.n_tup_hot_upd AS hot_updates,
	s.n_live_tup AS live, s.n_dead_tup AS dead, s.n_mod_since_analyze AS modified,
	coalesce((c.options ->> 'autovacuum_vacuum_threshold')::float8, o.threshold)
		+ coalesce((c.options ->> 'autovacuum_vacuum_scale_factor')::float8, o.scale) * greatest(c.reltuples, 0) AS threshold,
	extract(epoch FROM now() - greatest(s.last_vacuum, s.last_autovacuum)) AS vacuumed,
	extract(epoch FROM now() - greatest(s.last_analyze, s.last_autoanalyze)) AS analyzed
FROM large c JOIN pg_namespace n ON n.oid = c.relnamespace CROSS JOIN setting o LEFT JOIN pg_stat_all_tables s ON s.relid = c.oid
ORDER BY size DESC, name
) t
