-- Returns the invalid indexes and the largest indexes of a database. $1 is the maximum number of indexes.
WITH large AS (
	SELECT i.*, c.relname, c.relnamespace, c.relpages, c.reltuples, c.reloptions, c.relam, c.relkind, t.relname AS tablename
	FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid JOIN pg_class t ON t.oid = i.indrelid
	WHERE t.relkind IN ('r', 'm', 'p') AND t.relpersistence <> 't' AND t.relnamespace <> 'pg_catalog'::regnamespace
	ORDER BY i.indisvalid, c.relpages DESC, c.oid LIMIT $1
)
SELECT coalesce(json_agg(x), '[]') FROM (
SELECT i.indexrelid::bigint AS id, i.indrelid::bigint AS table_id, quote_ident(n.nspname) AS schema, quote_ident(n.nspname) || '.' || quote_ident(i.relname) AS name,
	quote_ident(n.nspname) || '.' || quote_ident(i.tablename) AS table, i.relpages::bigint * current_setting('block_size')::bigint AS size, i.reltuples AS rows,
	coalesce((SELECT split_part(o, '=', 2)::int FROM unnest(i.reloptions) o WHERE o LIKE 'fillfactor=%'), 90) AS fill,
	m.amname AS method, i.indisunique AS unique,
	i.indisreplident OR i.indisclustered OR i.indnullsnotdistinct OR i.relkind = 'I' OR EXISTS (SELECT FROM pg_constraint k WHERE k.conindid = i.indexrelid)
		OR EXISTS (SELECT FROM pg_inherits h WHERE h.inhrelid = i.indexrelid) AS needed,
	EXISTS (SELECT FROM pg_constraint k WHERE k.conrelid = i.indrelid AND k.contype = 'f' AND (i.indkey::int2[])[0:cardinality(k.conkey) - 1] @> k.conkey) AS serves,
	i.indisvalid AND i.indisready OR i.relkind = 'I' AS valid,
	EXISTS (SELECT FROM pg_stat_progress_create_index p WHERE p.index_relid = i.indexrelid OR p.relid = i.indrelid) AS building,
	(SELECT json_agg(format('%s %s %s %s', CASE k.att WHEN 0 THEN pg_get_indexdef(i.indexrelid, k.no::int, true) ELSE k.att::text END, k.class, k.coll, k.opt) ORDER BY k.no)
		FROM unnest(i.indkey::int2[], i.indclass::oid[], i.indcollation::oid[], i.indoption::int2[]) WITH ORDINALITY AS k(att, class, coll, opt, no)
		WHERE k.no <= i.indnkeyatts) AS keys,
	i.indnatts - i.indnkeyatts AS included, coalesce(pg_get_expr(i.indpred, i.indrelid), '') AS predicate,
	coalesce(s.width, 0) AS width, CASE WHEN i.indnatts = 1 AND i.indkey[0] <> 0 THEN coalesce(s.nulls, 0) ELSE 0 END AS nulls,
	coalesce((SELECT quote_ident(attname) FROM pg_attribute a WHERE a.attrelid = i.indrelid AND a.attnum = i.indkey[0] AND i.indkey[0] <> 0), '') AS column,
	coalesce(u.idx_scan, 0) AS scans
FROM large i JOIN pg_namespace n ON n.oid = i.relnamespace JOIN pg_am m ON m.oid = i.relam
LEFT JOIN pg_stat_all_indexes u ON u.indexrelid = i.indexrelid
CROSS JOIN LATERAL (
	SELECT CASE WHEN count(*) = i.indnatts THEN sum(a.stawidth * (1 - a.stanullfrac)) END AS width, max(a.stanullfrac) AS nulls
	FROM pg_statistic a WHERE a.starelid = i.indrelid AND a.staattnum = ANY (i.indkey::int2[]) AND NOT a.stainherit) s
ORDER BY size DESC, name
) x
