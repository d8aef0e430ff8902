package recovery

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/words"
)

// definitions holds the scripts that create dropped tables. Only finish and dependents lock live tables against writes, so
// they run after the slow steps.
type definitions struct {
	create     string // the tables, their sequences and privileges
	index      string // indexes and unique constraints
	finish     string // attachment of partitions, triggers, foreign keys and policies
	dependents []dependent
	omitted    []string // the other objects that CASCADE has dropped
}

// dependent is an object that DROP TABLE ... CASCADE has removed together with a table.
type dependent struct{ Description, SQL string }

// Entries of an archive's table of contents, as pg_restore --list prints them.
var (
	tableAttachEntry = regexp.MustCompile(`^\d+; 0 0 TABLE ATTACH `)
	indexAttachEntry = regexp.MustCompile(`^\d+; 0 0 INDEX ATTACH `)
	indexEntry       = regexp.MustCompile(`^\d+; [1-9]\d* \d+ (INDEX|CONSTRAINT) `)
)

// planDefinitions returns the scripts that create the relations as they are in the source.
func (r *Restorer) planDefinitions(ctx context.Context, from *source, live *pgx.Conn, dropped []relation) (definitions, error) {
	var d definitions
	if len(dropped) == 0 {
		return d, nil
	}
	archive, err := r.dumpSchema(ctx, from, dropped)
	if err != nil {
		return d, err
	}
	before, err := r.listEntries(ctx, archive, "pre-data")
	if err != nil {
		return d, err
	}
	after, err := r.listEntries(ctx, archive, "post-data")
	if err != nil {
		return d, err
	}
	// A partition is attached after its indexes exist. PostgreSQL then attaches the indexes itself, also to a live parent.
	attach, create := splitEntries(before, tableAttachEntry)
	index, rest := splitEntries(slices.DeleteFunc(after, indexAttachEntry.MatchString), indexEntry)
	for script, entries := range map[*string][]string{&d.create: create, &d.index: index, &d.finish: append(attach, rest...)} {
		if *script, err = r.renderEntries(ctx, archive, entries); err != nil {
			return d, err
		}
	}
	var oids []uint32
	for _, rel := range dropped {
		oids = append(oids, rel.OID)
	}
	if d.omitted, err = queryValues[string](ctx, from.conn, omittedSQL, oids); err != nil {
		return d, err
	}
	d.dependents, err = r.planDependents(ctx, from, live, oids)
	return d, err
}

// dumpSchema returns an archive with the definitions of the relations.
func (r *Restorer) dumpSchema(ctx context.Context, from *source, relations []relation) ([]byte, error) {
	args := []string{"--schema-only", "--encoding=UTF8", "--strict-names", "--no-publications"}
	for _, rel := range relations {
		args = append(args, "--table="+quoteName(rel.Schema, rel.Local)) // Within quotes, a pattern has no special characters.
	}
	return collectOutput(r.dumpCommand(ctx, from, args...))
}

// renderEntries returns the SQL of the entries, in the given order.
func (r *Restorer) renderEntries(ctx context.Context, archive []byte, entries []string) (script string, err error) {
	err = withEntries(entries, func(option string) (err error) {
		script, err = r.renderScript(ctx, archive, option)
		return err
	})
	return script, err
}

var restrictCommand = regexp.MustCompile(`(?m)^\\restrict (\w+)$`)

// renderScript returns the SQL of an archive, without psql's commands and without the lines that would override the
// session's lock timeout and search path.
func (r *Restorer) renderScript(ctx context.Context, archive []byte, args ...string) (string, error) {
	script, err := r.readArchive(ctx, archive, append(args, "--file=-")...)
	lines := []string{"SET lock_timeout = 0;", "SELECT pg_catalog.set_config('search_path', '', false);"}
	if m := restrictCommand.FindStringSubmatch(script); m != nil {
		lines = append(lines, m[0], `\unrestrict `+m[1])
	}
	for _, line := range lines {
		script = strings.Replace(script, "\n"+line+"\n", "\n", 1)
	}
	return script, err
}

// withViewsSQL selects the relations $1 and the views that depend on them, directly or through other views.
const withViewsSQL = `
WITH RECURSIVE selected (oid) AS (
	SELECT unnest($1::oid[])
	UNION SELECT ev_class FROM selected s
	JOIN pg_depend ON (classid, refclassid, refobjid) = ('pg_rewrite'::regclass, 'pg_class'::regclass, s.oid)
	JOIN pg_rewrite r ON r.oid = objid AND rulename = '_RETURN'
)`

// omittedSQL describes the objects that depend on the tables $1 or their views, and belong to neither. It leaves out
// constraints and publications, which planDependents restores.
const omittedSQL = withViewsSQL + `, lost (class, id, part) AS (
	SELECT 'pg_class'::regclass::oid, oid, 0 FROM selected
	UNION SELECT classid, objid, objsubid FROM lost JOIN pg_depend ON (refclassid, refobjid) = (class, id) WHERE part = 0
)
SELECT pg_describe_object(class, id, part) FROM lost
WHERE (class = ANY ('{pg_policy,pg_attrdef,pg_proc,pg_rewrite}'::regclass[]) OR part > 0 AND id NOT IN (TABLE selected)
		OR class = 'pg_trigger'::regclass AND id IN (SELECT oid FROM pg_trigger WHERE NOT tgisinternal))
	AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, refclassid) = (class, id, 'pg_class'::regclass)
		AND deptype IN ('a', 'i') AND refobjid IN (TABLE selected))
ORDER BY 1`

// referencesSQL returns the foreign keys of other tables that refer to the tables $1, or to their partitioned tables.
const referencesSQL = `
SELECT conrelid::regclass::text, quote_ident(conname), pg_get_constraintdef(oid) FROM pg_constraint
WHERE contype = 'f' AND conparentid = 0 AND conrelid <> ALL ($1::oid[])
	AND (confrelid = ANY ($1::oid[]) OR confrelid IN (SELECT relid FROM unnest($1::oid[]) t, pg_partition_ancestors(t)))
ORDER BY 1, 2`

// publicationsSQL returns the publications that name one of the tables $1, with the statement that adds the table.
const publicationsSQL = `
SELECT format('%s in publication %I', prrelid::regclass, pubname), format('ALTER PUBLICATION %I ADD TABLE ONLY %s', pubname, prrelid::regclass)
	|| coalesce((SELECT ' (' || string_agg(quote_ident(attname), ', ') || ')' FROM pg_attribute WHERE attrelid = prrelid AND attnum = ANY (prattrs::int2[])), '')
	|| coalesce(' WHERE (' || pg_get_expr(prqual, prrelid) || ')', '')
FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
WHERE prrelid = ANY ($1::oid[]) AND NOT starts_with(pubname, '` + upgradePrefix + `') ORDER BY 1`

// planDependents returns the publication entries, foreign keys and views that the live database has lost with the dropped tables.
func (r *Restorer) planDependents(ctx context.Context, from *source, live *pgx.Conn, oids []uint32) ([]dependent, error) {
	dependents, err := queryStructs[dependent](ctx, from.conn, publicationsSQL, oids)
	if err != nil {
		return nil, err
	}
	references, err := queryStructs[struct{ Table, Name, Definition string }](ctx, from.conn, referencesSQL, oids)
	if err != nil {
		return nil, err
	}
	for _, ref := range references {
		lost, err := queryValue[bool](ctx, live, `SELECT to_regclass($1) IS NOT NULL
			AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = to_regclass($1) AND quote_ident(conname) = $2)`, ref.Table, ref.Name)
		if err != nil {
			return nil, err
		}
		if lost {
			dependents = append(dependents, dependent{"foreign key " + ref.Name + " of " + ref.Table, "ALTER TABLE " + ref.Table + " ADD CONSTRAINT " + ref.Name + " " + ref.Definition})
		}
	}
	views, err := r.planViews(ctx, from, live, oids)
	return append(dependents, views...), err
}

// planViews returns one dependent for all lost views, because only pg_dump knows their order, and one for the rows of each
// materialized view.
func (r *Restorer) planViews(ctx context.Context, from *source, live *pgx.Conn, tables []uint32) ([]dependent, error) {
	candidates, err := queryStructs[relation](ctx, from.conn, withViewsSQL+relationsSQL, tables)
	if err != nil {
		return nil, err
	}
	var lost []relation
	var names []string
	var refreshes []dependent
	for _, view := range candidates {
		kind, err := readLiveKind(ctx, live, view.Name)
		if err != nil {
			return nil, err
		}
		if kind != "" || slices.Contains(tables, view.OID) {
			continue
		}
		lost, names = append(lost, view), append(names, view.Name)
		if view.Kind == kindMaterializedView && view.Populated {
			refreshes = append(refreshes, dependent{"rows of materialized view " + view.Name, "REFRESH MATERIALIZED VIEW " + view.Name})
		}
	}
	if len(lost) == 0 {
		return nil, nil
	}
	archive, err := r.dumpSchema(ctx, from, lost)
	if err != nil {
		return nil, err
	}
	script, err := r.renderScript(ctx, archive)
	return append([]dependent{{fmt.Sprintf("%s (%s)", words.CountNoun(len(lost), "view"), words.ShortList(names)), script}}, refreshes...), err
}
