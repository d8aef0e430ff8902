package objects

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// target is an object on which privileges are granted.
type target struct {
	kind   string
	label  string // the object in a plan
	sql    string // the object after ON
	prefix string // the text before GRANT or REVOKE
}

// planGrants gives each role in want exactly the listed privileges. The owner keeps its privileges.
func (d *databaseSession) planGrants(at spec.Path, on target, have access, want spec.Grants) ([]step, error) {
	var steps []step
	for role, names := range spec.Sorted(want) {
		if err := d.requireRole(at.Child(role), role); err != nil && role != spec.Public {
			return nil, err
		}
		add := func(format string, from, without []string) {
			list := strings.Join(slices.DeleteFunc(slices.Clone(from), func(p string) bool { return slices.Contains(without, p) }), ", ")
			if list != "" && role != have.Owner {
				// PostgreSQL reads the quoted name "public" as all roles too.
				sql := on.prefix + fmt.Sprintf(format, list, on.sql, quoteName(role))
				steps = append(steps, step{at.Child(role), spec.Alter, d.object, fmt.Sprintf(format, list, on.label, role), sql})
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
	for name, want := range spec.Sorted(d.want.Schemas) {
		on, creator := target{kind: spec.KindSchema, label: "schema " + name, sql: "SCHEMA " + quoteName(name)}, schemas[name].creator(d.owner)
		if err := d.reconcileGrants(ctx, d.at.Child("schemas", name, "grants"), on, schemas[name].access, want.Grants); err != nil {
			return err
		}
		if err := d.reconcileRelations(ctx, spec.KindTable, name, creator, want.Tables); err != nil {
			return err
		}
		if err := d.reconcileRelations(ctx, spec.KindSequence, name, creator, want.Sequences); err != nil {
			return err
		}
	}
	return nil
}

// reconcileRelations changes the privileges on the tables or sequences of a schema. For each role, the entry of a
// relation takes precedence over the wildcard.
func (d *databaseSession) reconcileRelations(ctx context.Context, kind, schema, creator string, want map[string]spec.Grants) error {
	if len(want) == 0 {
		return nil
	}
	have, err := readRelations(ctx, d.conn, kind, schema, creator)
	if err != nil {
		return err
	}
	at := d.at.Child("schemas", schema, kind+"s")
	future := target{
		kind: kind, label: fmt.Sprintf("new %ss of %s in %s", kind, creator, schema), sql: kind + "s",
		prefix: "ALTER DEFAULT PRIVILEGES FOR ROLE " + quoteName(creator) + " IN SCHEMA " + quoteName(schema) + " ",
	}
	if err := d.reconcileGrants(ctx, at.Child(spec.Wildcard), future, have.future, want[spec.Wildcard]); err != nil {
		return err
	}
	for name, current := range spec.Sorted(have.existing) {
		grants := spec.Grants{}
		maps.Copy(grants, want[spec.Wildcard])
		maps.Copy(grants, want[name])
		on := target{kind: kind, label: kind + " " + schema + "." + name, sql: kind + " " + quoteName(schema, name)}
		if err := d.reconcileGrants(ctx, at.Child(name), on, current, grants); err != nil {
			return err
		}
	}
	for name := range spec.Sorted(want) {
		if _, exists := have.existing[name]; !exists && name != spec.Wildcard { // The application's migrations may run later.
			d.plan.Warnings = append(d.plan.Warnings, at.Child(name).Problem("the %s does not exist or belongs to an extension, so these privileges are skipped", kind))
		}
	}
	return d.warnAboutLeftovers(ctx, at, kind, schema, want)
}
