-- Returns the smallint and integer keys without their own sequence that have used more than half of their range. The used range is the
-- largest value that ANALYZE saw in the key or, for a foreign key that references a wider key, in the referenced key.
WITH narrow AS MATERIALIZED (
	SELECT a.attrelid, a.attnum, a.attname, a.atttypid, a.attlen
	FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid
	WHERE a.atttypid IN ('int2'::regtype, 'int4'::regtype) AND a.attnum > 0 AND NOT a.attisdropped AND a.attidentity = ''
		AND c.oid >= 16384 AND c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND NOT c.relispartition
		AND NOT EXISTS (
			SELECT FROM pg_attrdef f JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid JOIN pg_sequence q ON q.seqrelid = d.refobjid
			WHERE f.adrelid = a.attrelid AND f.adnum = a.attnum AND d.refclassid = 'pg_class'::regclass)
), source AS MATERIALIZED ( -- for each narrow column, the column whose values it must be able to hold
	SELECT n.*, n.attrelid AS relid, n.attname AS name, false AS refers FROM narrow n
	WHERE EXISTS (SELECT FROM pg_index i WHERE i.indrelid = n.attrelid AND i.indisunique AND n.attnum = ANY (i.indkey))
	UNION
	SELECT n.*, p.attrelid, p.attname, true
	FROM narrow n JOIN pg_constraint k ON k.contype = 'f' AND k.conparentid = 0 AND k.conrelid = n.attrelid AND n.attnum = ANY (k.conkey)
		JOIN pg_attribute p ON p.attrelid = k.confrelid AND p.attnum = k.confkey[array_position(k.conkey, n.attnum)]
	WHERE p.atttypid IN ('int4'::regtype, 'int8'::regtype) AND p.attlen > n.attlen
), seen AS MATERIALIZED (
	SELECT s.*, greatest(
		(SELECT max(v) FROM pg_class c JOIN pg_namespace cn ON cn.oid = c.relnamespace
				JOIN pg_stats t ON t.schemaname = cn.nspname AND t.tablename = c.relname AND t.attname = s.name,
				unnest(string_to_array(btrim(concat_ws(',', t.histogram_bounds, t.most_common_vals), '{}'), ',')) AS written,
				LATERAL (SELECT btrim(written, '{}')::bigint AS v) one
			WHERE c.oid = ANY (ARRAY(SELECT relid::oid FROM pg_partition_tree(s.relid)) || s.relid)
				AND (s.refers OR t.correlation > 0.1)), -- Skip hashes and random numbers, which span their full range from the start.
		CASE WHEN s.refers THEN (
			SELECT pg_sequence_last_value(q.oid) FROM pg_class q
			WHERE q.oid = to_regclass(pg_get_serial_sequence(s.relid::regclass::text, s.name)) AND q.relpersistence = 'p') END) AS last
	FROM source s
)
SELECT coalesce(json_agg(f), '[]') FROM (
	SELECT DISTINCT ON (s.attrelid, s.attnum) s.attrelid::regclass::text AS table, quote_ident(s.attname) AS column,
		CASE WHEN s.refers THEN s.relid::regclass::text || '.' || quote_ident(s.name) ELSE '' END AS refers, s.last, m.most
	FROM seen s, LATERAL (SELECT CASE s.attlen WHEN 2 THEN 32767 ELSE 2147483647 END AS most) m
	WHERE s.last > m.most / 2
	ORDER BY s.attrelid, s.attnum, s.last DESC LIMIT 1000) f
