package objects

import (
	"context"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// target is an object on which privileges are granted.
type target struct {
	kind   string
	label  string // the object in a plan
	sql    string // the object after ON
	prefix string // the text before GRANT or REVOKE
	reason string // the text after a change in a plan
}

// planGrants gives each role in want exactly the listed privileges. The owner keeps its privileges.
func (d *databaseSession) planGrants(at spec.Path, on target, have access, want spec.Grants) ([]step, error) {
	var steps []step
	for role, names := range spec.Sorted(want) {
		if err := d.requireRole(at.Child(role), role); err != nil && role != spec.Public {
			return nil, err
		}
		add := func(format string, from, without []string) {
			list := strings.Join(subtract(from, without), ", ")
			if list != "" && role != have.Owner {
				// PostgreSQL reads the quoted name "public" as all roles too.
				sql := on.prefix + fmt.Sprintf(format, list, on.sql, quoteName(role))
				steps = append(steps, step{at.Child(role), spec.Alter, d.object, fmt.Sprintf(format, list, on.label, role) + on.reason, sql})
			}
		}
		current, wanted := spec.ExpandPrivileges(on.kind, have.Grants[role]), spec.ExpandPrivileges(on.kind, names)
		add("grant %s on %s to %s", wanted, current)
		add("revoke %s on %s from %s", current, wanted)
	}
	return steps, nil
}

func (d *databaseSession) reconcileGrants(ctx context.Context, at spec.Path, on target, have access, want spec.Grants) error {
	steps, err := d.planGrants(at, on, have, want)
	if err != nil {
		return err
	}
	return d.execute(ctx, steps...)
}

// reconcileSchemaGrants changes the privileges on the schemas, and on their tables and sequences.
func (d *databaseSession) reconcileSchemaGrants(ctx context.Context) error {
	schemas, err := readSchemas(ctx, d.conn)
	if err != nil {
		return err
	}
	graph, err := readTableGraph(ctx, d.conn)
	if err != nil {
		return err
	}
	limits := map[string]map[string][]tableLimit{} // by schema and table
	for _, l := range graph.listLimits(d.want.Schemas) {
		if limits[l.table.Schema] == nil {
			limits[l.table.Schema] = map[string][]tableLimit{}
		}
		limits[l.table.Schema][l.table.Table] = append(limits[l.table.Schema][l.table.Table], l)
	}
	for name, have := range spec.Sorted(schemas) { // A partition can be in a schema that the file does not name.
		want, creator := d.want.Schemas[name], have.creator(d.owner)
		on := target{kind: spec.KindSchema, label: "schema " + name, sql: "SCHEMA " + quoteName(name)}
		if err := d.reconcileGrants(ctx, d.at.Child("schemas", name, "grants"), on, have.access, want.Grants); err != nil {
			return err
		}
		if err := d.reconcileRelations(ctx, relationSet{spec.KindTable, name, creator, want.Tables, limits[name]}); err != nil {
			return err
		}
		if err := d.reconcileRelations(ctx, relationSet{spec.KindSequence, name, creator, want.Sequences, nil}); err != nil {
			return err
		}
	}
	return d.warnAboutOpenPaths(ctx)
}
