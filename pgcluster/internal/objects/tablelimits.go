package objects

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// PostgreSQL checks only the privileges on the relation that a query names. A table's rows are therefore also
// accessible through its partitions, its inheritance children, its parents, and the views that read the table. The
// code in this file extends a table's entry in the file to those relations.

// tableName is the qualified name of a table or a view.
type tableName struct{ Schema, Table string }

func (n tableName) String() string { return n.Schema + "." + n.Table }

// pathIn returns the path of the table's entry, given the path of its database.
func (n tableName) pathIn(database spec.Path) spec.Path {
	return database.Child("schemas", n.Schema, "tables", n.Table)
}

// linkedTable is a table or a view that shares rows with another table or view.
type linkedTable struct {
	tableName
	access

	Partitioned, View, Materialized bool // a materialized view is also a View

	Invoker     bool     // the view has the option security_invoker
	InExtension bool     // a file does not manage the privileges of an extension's tables
	Sources     []string // the OIDs of a table's parents, or of the relations that a view reads
}

// tableGraph holds the linked tables of a database by OID.
type tableGraph map[string]linkedTable

func readTableGraph(ctx context.Context, conn *pgx.Conn) (tableGraph, error) {
	return queryByName[linkedTable](ctx, conn, `
WITH link AS (
	SELECT inhrelid AS dependent, inhparent AS source FROM pg_inherits
	UNION SELECT ev_class, refobjid FROM pg_rewrite r JOIN pg_depend ON classid = r.tableoid AND objid = r.oid
	WHERE rulename = '_RETURN' AND refclassid = 'pg_class'::regclass AND refobjid <> ev_class AND ev_class >= 16384
)
SELECT c.oid::text AS name, nspname AS schema, relname AS table, sources, `+accessSQL("relowner", "relacl", "r")+`,
	relkind = 'p' AS partitioned, relkind IN ('v', 'm') AS view, relkind = 'm' AS materialized,
	(SELECT option_value::bool FROM pg_options_to_table(reloptions) WHERE option_name = 'security_invoker') AS invoker,
	EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e') AS inextension
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
LEFT JOIN (SELECT dependent, array_agg(source::text ORDER BY source) AS sources FROM link GROUP BY 1) l ON dependent = c.oid
WHERE strpos($1, relkind::text) > 0 AND relpersistence <> 't'
	AND (relkind = 'p' OR dependent IS NOT NULL OR c.oid IN (SELECT source FROM link))`, relkindsOf(spec.KindTable))
}

// sorted returns the tables in the order of their names, so that plans are reproducible.
func (g tableGraph) sorted() []linkedTable {
	return slices.SortedFunc(maps.Values(g), func(a, b linkedTable) int { return strings.Compare(a.String(), b.String()) })
}

// findEntry returns the privileges that the table's own entry lists for a role. The wildcard does not count.
func (t linkedTable) findEntry(schemas map[string]spec.Schema, role string) ([]string, bool) {
	names, listed := schemas[t.Schema].Tables[t.Table][role]
	return spec.ExpandPrivileges(spec.KindTable, names), listed && !t.InExtension && t.Table != spec.Wildcard
}

// findExcess returns the privileges that a role has on the table beyond the allowed privileges.
func (t linkedTable) findExcess(role string, allowed []string) []string {
	if role == t.Owner || t.InExtension {
		return nil
	}
	return subtract(spec.ExpandPrivileges(spec.KindTable, t.Grants[role]), allowed)
}

// tableLimit is the most that a role may do with a table or view, according to the entries of other tables.
type tableLimit struct {
	table      linkedTable
	role       string
	privileges []string
	entry      tableName // the table with the strictest entry
}

// listLimits returns a limit for each partition, child and view that has no entry for a role, but whose rows belong to
// a table with such an entry.
func (g tableGraph) listLimits(schemas map[string]spec.Schema) []tableLimit {
	var limits []tableLimit
	roles := listRolesOfEntries(schemas)
	for _, t := range g.sorted() {
		for _, role := range roles {
			if _, listed := t.findEntry(schemas, role); !listed && !t.InExtension {
				if limit, found := g.findLimit(schemas, t, role); found {
					limits = append(limits, limit)
				}
			}
		}
	}
	return limits
}

// findLimit intersects the nearest entries on all paths from a table to its sources.
func (g tableGraph) findLimit(schemas map[string]spec.Schema, table linkedTable, role string) (limit tableLimit, found bool) {
	type visit struct {
		oid          string
		materialized bool // a materialized view on the path has stored the rows with its owner's privileges
	}
	limit = tableLimit{table: table, role: role, privileges: spec.Privileges(spec.KindTable)}
	visited := map[visit]bool{} // Views can form cycles.
	var visitSources func(linkedTable, bool)
	visitSources = func(t linkedTable, materialized bool) {
		if t.Invoker && !materialized { // PostgreSQL checks the role's own privileges on the sources.
			return
		}
		for _, oid := range t.Sources {
			next, source := visit{oid, materialized || t.Materialized}, g[oid]
			if visited[next] || source.Owner == role {
				continue
			}
			visited[next] = true
			if privileges, listed := source.findEntry(schemas, role); !listed {
				visitSources(source, next.materialized)
			} else if len(subtract(limit.privileges, privileges)) > 0 {
				limit.privileges, limit.entry, found = intersect(limit.privileges, privileges), source.tableName, true
			}
		}
	}
	visitSources(table, false)
	return limit, found
}

// listRolesOfEntries returns the sorted roles that appear in the entry of any single table.
func listRolesOfEntries(schemas map[string]spec.Schema) []string {
	var roles []string
	for _, schema := range schemas {
		for table, grants := range schema.Tables {
			if table != spec.Wildcard {
				roles = slices.AppendSeq(roles, maps.Keys(grants))
			}
		}
	}
	slices.Sort(roles)
	return slices.Compact(roles)
}

// warnAboutOpenPaths warns about the ways around a table's entry that remain after the changes.
func (d *databaseSession) warnAboutOpenPaths(ctx context.Context) error {
	graph, err := readTableGraph(ctx, d.conn)
	if err != nil {
		return err
	}
	// Only views exceed their limit by now. A grant outside of the wildcard is deliberate, as on a view that masks columns.
	for _, l := range graph.listLimits(d.want.Schemas) {
		if excess := l.table.findExcess(l.role, l.privileges); len(excess) > 0 {
			d.warnAboutOpenPath(l.entry, l.role, excess, "the view "+l.table.String())
		}
	}
	roles := listRolesOfEntries(d.want.Schemas)
	for _, t := range graph.sorted() {
		for _, role := range roles {
			if allowed, listed := t.findEntry(d.want.Schemas, role); listed && role != t.Owner && !t.View {
				d.warnAboutParents(graph, t, role, allowed)
				d.warnAboutNewPartitions(t, role, allowed)
			}
		}
	}
	return nil
}

// warnAboutParents does not revoke the privileges on a parent, because the parent also has the rows of other tables.
func (d *databaseSession) warnAboutParents(graph tableGraph, table linkedTable, role string, allowed []string) {
	for queue := slices.Clone(table.Sources); len(queue) > 0; queue = queue[1:] {
		parent := graph[queue[0]]
		if _, listed := parent.findEntry(d.want.Schemas, role); listed {
			continue
		}
		if excess := parent.findExcess(role, allowed); len(excess) > 0 {
			d.warnAboutOpenPath(table.tableName, role, excess, "the parent table "+parent.String())
		}
		queue = append(queue, parent.Sources...)
	}
}

func (d *databaseSession) warnAboutOpenPath(table tableName, role string, privileges []string, through string) {
	d.warn(table.pathIn(d.at).Child(role), "%s keeps %s on the rows of %s through %s: add an entry for %[4]s that revokes or confirms these privileges",
		role, strings.Join(privileges, ", "), table, through)
}

func (d *databaseSession) warnAboutNewPartitions(t linkedTable, role string, allowed []string) {
	wildcard := spec.ExpandPrivileges(spec.KindTable, d.want.Schemas[t.Schema].Tables[spec.Wildcard][role])
	if excess := subtract(wildcard, allowed); t.Partitioned && len(excess) > 0 {
		d.warn(t.pathIn(d.at).Child(role), `a new partition of %s gives %s to %s through "*" until the file is applied again: `+
			`create the partitions in a schema without "*", or apply the file after each new partition`, t.tableName, strings.Join(excess, ", "), role)
	}
}

// addEntriesBeyondLimits gives an exported table its own entry if a limit would otherwise revoke some of its privileges.
func addEntriesBeyondLimits(graph tableGraph, schemas map[string]spec.Schema) {
	for added := true; added; { // A new entry is a limit for further tables.
		added = false
		for _, l := range graph.listLimits(schemas) {
			t := l.table
			if len(t.findExcess(l.role, l.privileges)) == 0 || t.Table == spec.Wildcard {
				continue
			}
			schema := schemas[t.Schema]
			if schema.Tables == nil {
				schema.Tables = map[string]spec.Grants{}
			}
			if schema.Tables[t.Table] == nil {
				schema.Tables[t.Table] = spec.Grants{}
			}
			schema.Tables[t.Table][l.role] = spec.ExpandPrivileges(spec.KindTable, t.Grants[l.role])
			schemas[t.Schema], added = schema, true
		}
	}
}

func subtract(from, without []string) []string {
	return slices.DeleteFunc(slices.Clone(from), func(p string) bool { return slices.Contains(without, p) })
}

func intersect(a, b []string) []string { return subtract(a, subtract(a, b)) }
