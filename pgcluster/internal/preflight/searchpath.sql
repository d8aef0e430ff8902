-- Lists, as findings, the materialized views and indexes that call a function which has no search_path of
-- its own and names a function or a table outside pg_catalog without a schema. PostgreSQL records no
-- dependencies for a function body that is a string, so the query searches the text of such bodies.
WITH RECURSIVE routine AS (
	SELECT p.oid, lower(regexp_replace(prosrc, '--[^\n]*|''[^'']*''|/\*([^*]|\*+[^*/])*\*+/', ' ', 'g')) AS body
	FROM pg_proc p JOIN pg_language l ON l.oid = prolang
	WHERE p.oid >= 16384 AND lanname IN ('sql', 'plpgsql') AND NOT EXISTS (SELECT FROM unnest(proconfig) c WHERE starts_with(c, 'search_path='))
), call AS (
	SELECT DISTINCT r.oid AS caller, m[1] = '' AS unqualified, m[2]::name AS name
	FROM routine r, regexp_matches(body, '(\.?)\m(\w+)\s*\(', 'g') m
), unresolved AS (
	SELECT caller, name FROM call
	WHERE unqualified AND (SELECT bool_and(pronamespace <> 'pg_catalog'::regnamespace) FROM pg_proc WHERE proname = name)
	UNION
	SELECT r.oid, m[1]::name FROM routine r, regexp_matches(body, '\m(?:from|join)\s+(\w+)\M(?![.(])', 'g') m
	WHERE (SELECT bool_and(relnamespace <> 'pg_catalog'::regnamespace) FROM pg_class WHERE relname = m[1]::name AND oid >= 16384)
), uses (catalog, id, used_catalog, used) AS (
	SELECT 'pg_class'::regclass::oid, ev_class, refclassid, refobjid
	FROM pg_rewrite r JOIN pg_depend ON (classid, objid) = (r.tableoid, r.oid)
	WHERE ev_class >= 16384 AND rulename = '_RETURN'
		AND (refclassid <> 'pg_class'::regclass OR refobjid IN (SELECT oid FROM pg_class WHERE relkind = 'v'))
	UNION
	SELECT classid, objid, refclassid, refobjid FROM pg_depend
	WHERE refclassid = 'pg_proc'::regclass
		AND (classid IN ('pg_class'::regclass, 'pg_operator'::regclass) OR classid = 'pg_proc'::regclass AND objid IN (SELECT oid FROM routine))
	UNION
	SELECT p.tableoid, caller, p.tableoid, p.oid FROM call JOIN pg_proc p ON proname = name WHERE NOT unqualified
), reached (rel, catalog, id) AS (
	SELECT oid, tableoid, oid FROM pg_class WHERE oid >= 16384 AND relkind IN ('m', 'i', 'I') AND NOT relispartition
	UNION
	SELECT rel, used_catalog, used FROM reached JOIN uses USING (catalog, id)
)
SELECT DISTINCT ON (rel) 'search_path', current_database()::text, rel::regclass::text,
	format('calls %s, which uses %s without a schema', caller::regprocedure, name), 0::bigint
FROM reached JOIN unresolved ON (catalog, id) = ('pg_proc'::regclass, caller)
ORDER BY rel, caller, name
