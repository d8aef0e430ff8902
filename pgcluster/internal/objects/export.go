package objects

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// Export returns the current state, for which Reconcile changes nothing. It omits passwords, superusers, and the
// objects of xpd and PostgreSQL.
func Export(ctx context.Context, server Server) (spec.Objects, error) {
	out := spec.Objects{Roles: map[string]spec.Role{}, Databases: map[string]spec.Database{}}
	var roles map[string]role
	var databases map[string]database
	err := server.WithConn(ctx, "", func(conn *pgx.Conn) (err error) {
		if roles, err = readRoles(ctx, conn); err == nil {
			databases, err = readDatabases(ctx, conn)
		}
		return err
	})
	if err != nil {
		return out, err
	}
	for name, r := range roles {
		if !spec.IsReservedRole(name) && !r.Superuser {
			out.Roles[name] = exportRole(r)
		}
	}
	for name, db := range databases {
		if spec.IsReservedDatabase(name) || !db.Open {
			continue
		}
		err := server.WithConn(ctx, name, func(conn *pgx.Conn) (err error) {
			out.Databases[name], err = exportDatabase(ctx, conn, name, db)
			return err
		})
		if err != nil {
			return out, fmt.Errorf("export the database %s: %w", name, err)
		}
	}
	return out, nil
}

func exportRole(r role) spec.Role {
	out := spec.Role{
		Login: &r.Login, CreateDB: &r.CreateDB, Inherit: &r.Inherit, ConnectionLimit: &r.Limit,
		MemberOf: append([]string{}, slices.Sorted(maps.Keys(r.Groups))...), Settings: exportSettings(r.Settings),
	}
	if expiry, valid := normalizeExpiry(r.ValidUntil); valid && expiry != noExpiry {
		out.ValidUntil = expiry
	}
	for _, grants := range r.Groups {
		if slices.ContainsFunc(grants, func(m membership) bool { return m.differsFrom(r.Inherit) }) {
			out.Inherit = nil // No single value describes the role and all its memberships.
		}
	}
	return out
}

func exportDatabase(ctx context.Context, conn *pgx.Conn, name string, db database) (out spec.Database, err error) {
	out = spec.Database{ConnectionLimit: &db.Limit, Grants: exportGrants(spec.KindDatabase, db.access, spec.Public), Schemas: map[string]spec.Schema{}}
	if name != "postgres" {
		out.Owner, out.Settings = db.Owner, exportSettings(db.Settings)
		db.export(&out)
	}
	if out.Extensions, err = readExtensions(ctx, conn); err != nil {
		return out, err
	}
	delete(out.Extensions, "plpgsql")
	for name, e := range out.Extensions { // A version would tie the file to one version of PostgreSQL.
		out.Extensions[name] = spec.Extension{Schema: e.Schema}
	}
	schemas, err := readSchemas(ctx, conn)
	if err != nil {
		return out, err
	}
	for name, s := range schemas {
		if spec.IsReservedSchema(name) || s.InExtension {
			continue
		}
		exported := spec.Schema{Owner: s.Owner, Grants: exportGrants(spec.KindSchema, s.access, spec.Public)}
		if exported.Tables, err = exportRelations(ctx, conn, spec.KindTable, name, s.creator(db.Owner)); err != nil {
			return out, err
		}
		if exported.Sequences, err = exportRelations(ctx, conn, spec.KindSequence, name, s.creator(db.Owner)); err != nil {
			return out, err
		}
		out.Schemas[name] = exported
	}
	if err := exportTracking(ctx, conn, name, &out); err != nil {
		return out, err
	}
	graph, err := readTableGraph(ctx, conn)
	addEntriesBeyondLimits(graph, out.Schemas)
	return out, err
}

// exportGrants returns the privileges of all roles except the owner. The roles in always appear even without privileges.
func exportGrants(kind string, a access, always ...string) spec.Grants {
	grants := spec.Grants{}
	for _, role := range slices.AppendSeq(always, maps.Keys(a.Grants)) {
		if role != a.Owner {
			grants[role] = spec.ExpandPrivileges(kind, a.Grants[role])
		}
	}
	return grants
}

// exportRelations returns the default privileges as the wildcard, and the relations whose privileges differ from them.
func exportRelations(ctx context.Context, conn *pgx.Conn, kind, schema, creator string) (map[string]spec.Grants, error) {
	have, err := readRelations(ctx, conn, kind, schema, creator)
	if err != nil {
		return nil, err
	}
	wildcard, out := exportGrants(kind, have.future), map[string]spec.Grants{}
	for name, a := range have.existing {
		out[name] = exportGrants(kind, a, slices.Collect(maps.Keys(wildcard))...)
		maps.DeleteFunc(out[name], func(role string, privileges []string) bool { return slices.Equal(privileges, wildcard[role]) })
	}
	out[spec.Wildcard] = wildcard
	maps.DeleteFunc(out, func(_ string, grants spec.Grants) bool { return len(grants) == 0 })
	return out, nil
}
