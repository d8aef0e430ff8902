-- Returns a database's size, its foreign keys without an index, its sequences, and the extensions and collations that a host upgrade has outdated.
WITH sequence AS MATERIALIZED ( -- Call pg_sequence_last_value only for permanent, ascending sequences.
	SELECT q.*, c.relname, n.nspname FROM pg_sequence q JOIN pg_class c ON c.oid = q.seqrelid JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.relpersistence = 'p' AND q.seqincrement > 0
), counted AS MATERIALIZED (SELECT *, pg_sequence_last_value(seqrelid) AS last FROM sequence)
SELECT row_to_json(r) FROM (
SELECT
	pg_database_size(current_database()) AS size,
	(SELECT coalesce(json_agg(k), '[]') FROM (
		SELECT quote_ident(k.conname) AS name, quote_ident(n.nspname) || '.' || quote_ident(c.relname) AS table,
			(SELECT string_agg(quote_ident(a.attname), ', ' ORDER BY u.no) FROM unnest(k.conkey) WITH ORDINALITY u(attnum, no)
				JOIN pg_attribute a ON a.attrelid = k.conrelid AND a.attnum = u.attnum) AS columns,
			quote_ident(pn.nspname) || '.' || quote_ident(p.relname) AS parent,
			c.relpages::bigint * current_setting('block_size')::bigint AS size, coalesce(s.n_tup_del, 0) AS deletes
		FROM pg_constraint k JOIN pg_class c ON c.oid = k.conrelid JOIN pg_namespace n ON n.oid = c.relnamespace
			JOIN pg_class p ON p.oid = k.confrelid JOIN pg_namespace pn ON pn.oid = p.relnamespace
			LEFT JOIN pg_stat_all_tables s ON s.relid = k.confrelid
		WHERE k.contype = 'f' AND c.relkind = 'r' AND NOT EXISTS (
			SELECT FROM pg_index i WHERE i.indrelid = k.conrelid AND i.indisvalid AND i.indpred IS NULL
				AND (i.indkey::int2[])[0:cardinality(k.conkey) - 1] @> k.conkey)
		ORDER BY c.relpages DESC, 1 LIMIT 200) k) AS keys,
	(SELECT coalesce(json_agg(s), '[]') FROM (
		SELECT coalesce(quote_ident(tn.nspname) || '.' || quote_ident(t.relname), '') AS table, coalesce(quote_ident(a.attname), '') AS column,
			quote_ident(q.nspname) || '.' || quote_ident(q.relname) AS sequence, coalesce(format_type(a.atttypid, NULL), format_type(q.seqtypid, NULL)) AS type,
			q.last, q.seqcycle AS cycles,
			least(q.seqmax, CASE a.atttypid WHEN 'int2'::regtype THEN 32767 WHEN 'int4'::regtype THEN 2147483647 ELSE q.seqmax END) AS most
		FROM counted q LEFT JOIN LATERAL (
				SELECT refobjid AS adrelid, refobjsubid::int2 AS adnum FROM pg_depend
				WHERE classid = 'pg_class'::regclass AND objid = q.seqrelid AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i') AND refobjsubid > 0
				UNION
				SELECT f.adrelid, f.adnum FROM pg_depend d JOIN pg_attrdef f ON f.oid = d.objid
				WHERE d.classid = 'pg_attrdef'::regclass AND d.refclassid = 'pg_class'::regclass AND d.refobjid = q.seqrelid) o ON true
			LEFT JOIN pg_class t ON t.oid = o.adrelid LEFT JOIN pg_namespace tn ON tn.oid = t.relnamespace
			LEFT JOIN pg_attribute a ON a.attrelid = o.adrelid AND a.attnum = o.adnum
		WHERE q.last > 0
		ORDER BY q.last::float8 / q.seqmax DESC LIMIT 1000) s) AS counters,
	(SELECT coalesce(json_agg(e), '[]') FROM (
		SELECT quote_ident(e.extname) AS name, e.extversion AS installed, a.default_version AS available
		FROM pg_extension e JOIN pg_available_extensions a ON a.name = e.extname
		WHERE e.extversion <> a.default_version ORDER BY 1) e) AS extensions,
	(SELECT coalesce(json_agg(quote_ident(n.nspname) || '.' || quote_ident(c.collname)), '[]') FROM pg_collation c JOIN pg_namespace n ON n.oid = c.collnamespace
		WHERE c.collversion IS NOT NULL AND c.collversion <> pg_collation_actual_version(c.oid)
			AND EXISTS (SELECT FROM pg_depend d WHERE d.refclassid = 'pg_collation'::regclass AND d.refobjid = c.oid)) AS collations
) r
