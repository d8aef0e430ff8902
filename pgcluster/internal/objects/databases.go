package objects

import (
	"cmp"
	"context"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// databaseSession reconciles one database in one transaction.
type databaseSession struct {
	*session

	name, object string
	at           spec.Path
	want         spec.Database
	owner        string // the owner after the changes
}

func (r *reconciler) reconcileDatabase(ctx context.Context, name string, want spec.Database) error {
	d := &databaseSession{name: name, object: "database " + name, at: spec.Path{"databases", name}, want: want}
	if err := r.requireRole(d.at.Child("owner"), want.Owner); err != nil {
		return err
	}
	connectTo, reconcileProperties := name, d.reconcileProperties
	switch have, exists := r.databases[name]; {
	case exists && !have.Open:
		return errorAt(d.at, "the database does not accept connections: allow connections, or remove the database from the file")
	case exists:
	default:
		if err := r.inSession(ctx, "", func(s *session) error { d.session = s; return d.create(ctx) }); err != nil {
			return err
		}
		if !r.Commit {
			connectTo, reconcileProperties = "template1", d.tryProperties
		}
	}
	return r.inTransaction(ctx, connectTo, func(s *session) error {
		d.session = s
		for _, part := range []func(context.Context) error{
			reconcileProperties, d.reconcileTracking, d.reconcileSchemas, d.reconcileExtensions, d.reconcileSchemaGrants,
		} {
			if err := part(ctx); err != nil {
				return err
			}
		}
		return s.checkRolesUnused(ctx, func(db string) bool { return db == name })
	})
}

// create creates the database. A dry run only validates and records the statement.
func (d *databaseSession) create(ctx context.Context) error {
	rules, options, err := d.planTextRules(ctx)
	if err != nil {
		return err
	}
	create := step{d.at, spec.Add, d.object, rules.String(), "CREATE DATABASE " + quoteName(d.name) + options}
	if d.want.Owner != "" {
		create.detail, create.sql = "owner "+d.want.Owner+", "+create.detail, create.sql+" OWNER "+quoteName(d.want.Owner)
	}
	if !d.Commit {
		d.record(create)
		return nil
	}
	return d.execute(ctx, create)
}

// tryProperties stands in for reconcileProperties in the dry run of a database that does not exist yet.
func (d *databaseSession) tryProperties(ctx context.Context) error {
	d.owner = cmp.Or(d.want.Owner, d.conn.Config().User)
	steps, err := d.planProperties(database{Limit: -1, access: access{d.owner, spec.Grants{spec.Public: {"connect", "temporary"}}}})
	if err != nil {
		return err
	}
	d.record(steps...)
	return d.execute(ctx, planSettings(d.at, d.object, "ALTER DATABASE template1", nil, d.want.Settings)...)
}

// reconcileProperties changes the database's owner, connection limit, privileges and settings.
func (d *databaseSession) reconcileProperties(ctx context.Context) error {
	if have, exists := d.databases[d.name]; exists && d.want.Owner != "" && d.want.Owner != have.Owner {
		sql := "ALTER DATABASE " + quoteName(d.name) + " OWNER TO " + quoteName(d.want.Owner)
		if err := d.execute(ctx, step{d.at.Child("owner"), spec.Alter, d.object, describeTransition("owner", have.Owner, d.want.Owner), sql}); err != nil {
			return err
		}
	}
	databases, err := readDatabases(ctx, d.conn) // A new owner takes over the privileges of the old owner.
	if err != nil {
		return err
	}
	have := databases[d.name]
	if err := d.requireTextRules(ctx, have.textRules); err != nil {
		return err
	}
	d.owner = have.Owner
	steps, err := d.planProperties(have)
	if err != nil {
		return err
	}
	return d.execute(ctx, append(steps, planSettings(d.at, d.object, "ALTER DATABASE "+quoteName(d.name), have.Settings, d.want.Settings)...)...)
}

func (d *databaseSession) planProperties(have database) ([]step, error) {
	on := target{kind: spec.KindDatabase, label: "the database", sql: "DATABASE " + quoteName(d.name)}
	steps, err := d.planGrants(d.at.Child("grants"), on, have.access, d.want.Grants)
	return append(planLimit("database", d.name, have.Limit, d.want.ConnectionLimit), steps...), err
}

func (d *databaseSession) reconcileSchemas(ctx context.Context) error {
	schemas, err := readSchemas(ctx, d.conn)
	if err != nil {
		return err
	}
	var steps []step
	for name, want := range spec.Sorted(d.want.Schemas) {
		at, owner := d.at.Child("schemas", name, "owner"), cmp.Or(want.Owner, d.owner)
		switch have, exists := schemas[name]; {
		case !exists:
			sql := "CREATE SCHEMA " + quoteName(name) + " AUTHORIZATION " + quoteName(owner)
			steps = append(steps, step{at, spec.Add, "schema " + name, "in " + d.object + ", owner " + owner, sql})
		case want.Owner != "" && owner != have.Owner:
			sql := "ALTER SCHEMA " + quoteName(name) + " OWNER TO " + quoteName(owner)
			steps = append(steps, step{at, spec.Alter, d.object, describeTransition("schema "+name+", owner", have.Owner, owner), sql})
		}
	}
	return d.execute(ctx, steps...)
}
