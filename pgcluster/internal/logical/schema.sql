-- Lists the user-defined objects of a database in creation order. The columns are: the stage (position
-- in that order), a display name, the owning table, the definition, whether the definition is a statement
-- that creates the object, the statement that drops it, and two lists of columns (see object).
-- Stage 0 is shared by all databases. Tables are copied at stage 50.
-- Display names are also stored as keys in the table baseline, so they must not change.
WITH member AS (
	SELECT classid, objid FROM pg_depend WHERE deptype = 'e'
), space AS (
	SELECT * FROM pg_namespace
	WHERE nspname !~ '^(pg_|xpd_upgrade_|information_schema$)' AND (tableoid, oid) NOT IN (SELECT * FROM member)
), rel AS (
	SELECT c.*, c.oid::regclass::text AS name, CASE WHEN relkind IN ('r', 'p') THEN c.oid::regclass::text ELSE '' END AS tab
	FROM pg_class c
	WHERE relkind IN ('r', 'p', 'v', 'm', 'S', 'f', 'c') AND relnamespace IN (SELECT oid FROM space) AND (tableoid, oid) NOT IN (SELECT * FROM member)
), col AS (
	SELECT a.*, tab, format('%s.%I', tab, attname) AS name, format('ALTER TABLE %s ALTER %I ', tab, attname) AS change,
		format_type(atttypid, atttypmod) || coalesce(' COLLATE ' || nullif(attcollation, 0)::regcollation, '') AS type,
		(SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE (adrelid, adnum) = (attrelid, attnum)) AS expression
	FROM pg_attribute a JOIN rel ON rel.oid = attrelid
	WHERE tab <> '' AND attnum > 0 AND NOT attisdropped
), seq AS (
	SELECT rel.name, format_type(seqtypid, NULL) AS type, d.deptype, d.refobjid, d.refobjsubid,
		format('INCREMENT %s MINVALUE %s MAXVALUE %s START %s CACHE %s %s CYCLE', seqincrement, seqmin, seqmax, seqstart, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END) AS options
	FROM pg_sequence JOIN rel ON rel.oid = seqrelid
	LEFT JOIN pg_depend d ON (d.classid, d.objid, d.refclassid) = ('pg_class'::regclass, seqrelid, 'pg_class'::regclass) AND d.deptype IN ('a', 'i')
), routine AS (
	SELECT *, oid::regprocedure::text AS name FROM pg_proc p
	WHERE oid >= 16384 AND pronamespace IN (SELECT oid FROM space) AND (tableoid, oid) NOT IN (SELECT * FROM member)
), owned (oid, kind, name, tab, owner, acl) AS (
	SELECT oid, CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, name, tab, relowner, relacl FROM rel WHERE relkind <> 'c'
	UNION ALL SELECT oid, 'SCHEMA', quote_ident(nspname), '', nspowner, nspacl FROM space
	UNION ALL SELECT oid, 'ROUTINE', name, '', proowner, coalesce(proacl, acldefault('f', proowner)) FROM routine
	UNION ALL SELECT oid, 'DATABASE', quote_ident(datname), '', datdba, coalesce(datacl, acldefault('d', datdba)) FROM pg_database WHERE datname = current_database()
), granted AS (
	SELECT kind, name, tab, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END AS whom, privilege_type AS what, is_grantable
	FROM owned, aclexplode(acl) WHERE grantee <> owner AND privilege_type <> 'MAINTAIN' -- new in PostgreSQL 17
), objects (stage, oid, name, tab, definition, makes, drop) AS (
	SELECT 0, 0::oid, 'role ' || oid::regrole, '', 'CREATE ROLE ' || oid::regrole, true, '' FROM pg_authid WHERE rolname !~ '^pg_'
	UNION ALL
	SELECT 0, 1, 'the rights or the password of role ' || oid::regrole, '',
		format('ALTER ROLE %s %sSUPERUSER %sINHERIT %sCREATEROLE %sCREATEDB %sLOGIN %sREPLICATION %sBYPASSRLS CONNECTION LIMIT %s PASSWORD %L VALID UNTIL %L', oid::regrole,
			CASE WHEN NOT rolsuper THEN 'NO' END, CASE WHEN NOT rolinherit THEN 'NO' END, CASE WHEN NOT rolcreaterole THEN 'NO' END,
			CASE WHEN NOT rolcreatedb THEN 'NO' END, CASE WHEN NOT rolcanlogin THEN 'NO' END, CASE WHEN NOT rolreplication THEN 'NO' END,
			CASE WHEN NOT rolbypassrls THEN 'NO' END, rolconnlimit, rolpassword, coalesce(rolvaliduntil, 'infinity')), true, ''
	FROM pg_authid WHERE rolname !~ '^pg_'
	UNION ALL
	SELECT 0, 2, format('the membership of %s in %s', member::regrole, roleid::regrole), '',
		format('GRANT %s TO %s%s', roleid::regrole, member::regrole, CASE WHEN bool_or(admin_option) THEN ' WITH ADMIN OPTION' END), true,
		format('REVOKE %s FROM %s', roleid::regrole, member::regrole)
	FROM pg_auth_members GROUP BY roleid, member
	UNION ALL
	SELECT 0, 3, format('a setting of role %s in database %s', coalesce(nullif(setrole, 0)::regrole::text, 'ALL'), coalesce(datname, 'ALL')), '', setconfig::text, false, ''
	FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase
	UNION ALL
	SELECT 10, oid, 'schema ' || quote_ident(nspname), '', format('CREATE SCHEMA %I', nspname), true, format('DROP SCHEMA %I', nspname) FROM space
	UNION ALL
	SELECT 11, oid, 'extension ' || quote_ident(extname), '', extnamespace::regnamespace::text, false, '' FROM pg_extension
	UNION ALL
	SELECT 12, t.oid, 'type ' || t.oid::regtype, '', concat_ws(' ', typtype, format_type(typbasetype, typtypmod), typnotnull, typdefault,
		(SELECT string_agg(enumlabel, ',' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid),
		(SELECT string_agg(pg_get_constraintdef(oid), ',' ORDER BY conname) FROM pg_constraint WHERE contypid = t.oid AND contype = 'c'),
		(SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ',' ORDER BY attnum) FROM pg_attribute WHERE attrelid = typrelid AND NOT attisdropped)), false, ''
	FROM pg_type t
	WHERE t.oid >= 16384 AND typnamespace IN (SELECT oid FROM space) AND (t.tableoid, t.oid) NOT IN (SELECT * FROM member)
		AND (typtype IN ('e', 'd', 'r') OR typrelid IN (SELECT oid FROM rel WHERE relkind = 'c'))
	UNION ALL
	SELECT 15, oid, 'function ' || name, '', CASE WHEN prokind = 'a' THEN prosrc ELSE pg_get_functiondef(oid) END, prokind <> 'a', 'DROP ROUTINE ' || name FROM routine
	UNION ALL
	SELECT 20, 0, 'sequence ' || name, '', format('CREATE SEQUENCE IF NOT EXISTS %1$s; ALTER SEQUENCE %1$s AS %2$s %3$s RESTART', name, type, options), true, 'DROP SEQUENCE IF EXISTS ' || name
	FROM seq WHERE deptype IS DISTINCT FROM 'i'
	UNION ALL
	SELECT 30, oid, 'table ' || tab, tab, format('CREATE %sTABLE %s %s%s', CASE relpersistence WHEN 'u' THEN 'UNLOGGED ' END, tab,
		CASE WHEN relispartition THEN format('PARTITION OF %s %s', parents, pg_get_expr(relpartbound, oid)) ELSE '()' || coalesce(' INHERITS (' || parents || ')', '') END,
		' PARTITION BY ' || pg_get_partkeydef(oid)), relkind = 'r', 'DROP TABLE IF EXISTS ' || tab
	FROM rel, LATERAL (SELECT string_agg(inhparent::regclass::text, ', ' ORDER BY inhseqno) AS parents FROM pg_inherits WHERE inhrelid = rel.oid) p WHERE tab <> ''
	UNION ALL
	SELECT 31, attnum::int::oid, 'column ' || name, tab, format('ALTER TABLE %s ADD IF NOT EXISTS %I %s', tab, attname, type) ||
		CASE WHEN attgenerated <> '' THEN format(' GENERATED ALWAYS AS (%s) STORED', expression)
			WHEN attinhcount > 0 THEN '' -- The parent's statement changes the type.
			-- The table is empty when this runs, but a child table that already had the column must keep its values.
			ELSE format('; %1$sTYPE %2$s USING %3$I::text::%2$s', change, type, attname) END,
		true, format('ALTER TABLE %s DROP %I', tab, attname)
	FROM col WHERE attislocal
	UNION ALL
	SELECT 32, 0, 'the order of the columns of ' || tab, tab, format('SELECT %L', string_agg(attname, ',' ORDER BY attnum)), true, 'SELECT' FROM col GROUP BY tab
	UNION ALL
	SELECT 33, 0, 'NOT NULL of ' || name, tab, change || 'SET NOT NULL', true, change || 'DROP NOT NULL' FROM col WHERE attnotnull AND attislocal
	UNION ALL
	SELECT 34, 0, 'the default of ' || name, tab, change || 'SET DEFAULT ' || expression, true, change || 'DROP DEFAULT' FROM col WHERE expression IS NOT NULL AND attgenerated = ''
	UNION ALL
	SELECT 35, 0, 'the identity ' || col.name, tab,
		format('%sADD GENERATED %s AS IDENTITY (SEQUENCE NAME %s %s)', change, CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, seq.name, options), true, change || 'DROP IDENTITY'
	FROM col JOIN seq ON (refobjid, refobjsubid, deptype) = (attrelid, attnum, 'i')
	UNION ALL
	SELECT CASE contype WHEN 'f' THEN 62 ELSE 60 END, c.oid, format('constraint %I of %s', conname, tab), tab,
		format('ALTER TABLE %s ADD CONSTRAINT %I %s', tab, conname, pg_get_constraintdef(c.oid)), true, format('ALTER TABLE %s DROP CONSTRAINT %I', tab, conname)
	FROM pg_constraint c JOIN rel ON rel.oid = conrelid WHERE tab <> '' AND contype IN ('c', 'f', 'p', 'u', 'x') AND conislocal AND conparentid = 0
	UNION ALL
	SELECT 61, indexrelid, 'index ' || indexrelid::regclass, tab, regexp_replace(pg_get_indexdef(indexrelid), ' ON ONLY ', ' ON '), true, 'DROP INDEX ' || indexrelid::regclass
	FROM pg_index JOIN rel ON rel.oid = indrelid
	WHERE indisvalid AND NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = indexrelid)
		AND NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = indexrelid AND contype IN ('p', 'u', 'x'))
	UNION ALL
	SELECT 70, oid, 'view ' || name, '', format('CREATE VIEW %s %s AS %s', name, 'WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(oid)), relkind = 'v',
		format(CASE relkind WHEN 'v' THEN 'DROP VIEW IF EXISTS %s CASCADE' ELSE 'DROP MATERIALIZED VIEW IF EXISTS %s' END, name)
	FROM rel WHERE relkind IN ('v', 'm')
	UNION ALL
	SELECT 70, oid, 'foreign table ' || name, '', '', false, '' FROM rel WHERE relkind = 'f'
	UNION ALL
	SELECT 71, t.oid, format('trigger %I of %s', tgname, name), tab, pg_get_triggerdef(t.oid) || CASE WHEN tgenabled IN ('O', 'A') THEN '' ELSE
		format('; ALTER TABLE %s DISABLE TRIGGER %I', name, tgname) END, true,
		format('DROP TRIGGER %I ON %s', tgname, name)
	FROM pg_trigger t JOIN rel ON rel.oid = tgrelid WHERE NOT tgisinternal AND tgparentid = 0
	UNION ALL
	SELECT 72, 0, 'the row security of ' || tab, tab, concat_ws(' ', relrowsecurity, relforcerowsecurity, (
		SELECT string_agg(concat_ws(' ', polname, polcmd, polpermissive, polroles::regrole[], pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid)), ',' ORDER BY polname)
		FROM pg_policy WHERE polrelid = rel.oid)), false, ''
	FROM rel WHERE relrowsecurity
	UNION ALL
	SELECT 72, 0, format('rule %I of %s', rulename, name), tab, pg_get_ruledef(r.oid), false, '' FROM pg_rewrite r JOIN rel ON rel.oid = ev_class WHERE rulename <> '_RETURN'
	UNION ALL
	SELECT 72, 0, 'a right to column ' || name, tab, attacl::text, false, '' FROM col WHERE attacl IS NOT NULL
	UNION ALL
	SELECT 80, CASE kind WHEN 'SEQUENCE' THEN 1 ELSE 0 END, format('the owner of %s %s', lower(kind), name), tab, format('ALTER %s %s OWNER TO %s', kind, name, owner::regrole), true, 'SELECT'
	FROM owned
	UNION ALL
	SELECT 81, 0, format('the column that %s belongs to', seq.name), tab, format('ALTER SEQUENCE %s OWNED BY %s', seq.name, col.name), true, format('ALTER SEQUENCE %s OWNED BY NONE', seq.name)
	FROM col JOIN seq ON (refobjid, refobjsubid, deptype) = (attrelid, attnum, 'a')
	UNION ALL
	SELECT 82, 0, format('the rights of everybody to routine %s', name), '', format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', name), true, 'SELECT'
	FROM routine WHERE NOT has_function_privilege('public', oid, 'EXECUTE')
	UNION ALL
	SELECT 83, 0, format('the right of %s to %s on %s %s', whom, what, lower(kind), name), tab,
		format('GRANT %s ON %s %s TO %s%s', what, kind, name, whom, CASE WHEN bool_or(is_grantable) THEN ' WITH GRANT OPTION' END), true,
		format('REVOKE %s ON %s %s FROM %s CASCADE', what, kind, name, whom)
	FROM granted GROUP BY kind, name, tab, whom, what
), column_lists (stage, oid, list) AS (
	SELECT 30, attrelid, string_agg(format('%I %s', attname, type), ', ' ORDER BY attnum) FROM col WHERE attislocal AND attinhcount > 0 GROUP BY attrelid
	UNION ALL
	SELECT 70, attrelid, string_agg(format('NULL::%s%s AS %I', format_type(atttypid, atttypmod), ' COLLATE ' || nullif(attcollation, 0)::regcollation, attname), ', ' ORDER BY attnum)
	FROM pg_attribute JOIN rel ON rel.oid = attrelid WHERE relkind = 'v' AND attnum > 0 GROUP BY attrelid
), column_users (stage, oid, classid, objid) AS (
	SELECT 70, ev_class, r.tableoid, r.oid FROM pg_rewrite r JOIN rel ON rel.oid = ev_class WHERE relkind = 'v'
	UNION ALL
	SELECT 71, oid, tableoid, oid FROM pg_trigger WHERE NOT tgisinternal
), used_types AS MATERIALIZED (
	SELECT stage, oid, jsonb_object_agg(name, type) AS types
	FROM column_users JOIN pg_depend USING (classid, objid) JOIN col ON (attrelid, attnum) = (refobjid, refobjsubid)
	WHERE refclassid = 'pg_class'::regclass GROUP BY stage, oid
)
SELECT stage, name, tab, definition, makes, drop, coalesce(list, ''), types
FROM objects LEFT JOIN column_lists USING (stage, oid) LEFT JOIN used_types USING (stage, oid) ORDER BY stage, oid, name
