package objects

import (
	"cmp"
	"context"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// availableExtension is an extension that is installed on the host.
type availableExtension struct {
	Schema   string // the schema that the extension requires, or ""
	Requires []string
}

func (d *databaseSession) reconcileExtensions(ctx context.Context) error {
	if len(d.want.Extensions) == 0 {
		return nil
	}
	installed, err := readExtensions(ctx, d.conn)
	if err != nil {
		return err
	}
	available, err := queryByName[availableExtension](ctx, d.conn, `SELECT name, v.schema, v.requires
		FROM pg_available_extension_versions v JOIN pg_available_extensions e USING (name) WHERE v.version = e.default_version`)
	if err != nil {
		return err
	}
	var steps, drops []step
	for _, name := range sortByRequirements(d.want.Extensions, available) {
		have, exists := installed[name]
		switch absent := d.want.Extensions[name].State == spec.Absent; {
		case absent && exists:
			drops = slices.Insert(drops, 0, step{d.at.Child("extensions", name), spec.Drop, "extension " + name, "in " + d.object, "DROP EXTENSION " + quoteName(name)})
		case exists:
			steps = append(steps, d.planExtensionUpdate(name, have)...)
		case !absent:
			create, err := d.planExtension(name, available, installed)
			if err != nil {
				return err
			}
			steps = append(steps, create)
		}
	}
	return d.execute(ctx, append(steps, drops...)...)
}

// sortByRequirements returns the names of the wanted extensions, each after the extensions that it requires.
func sortByRequirements(want map[string]spec.Extension, available map[string]availableExtension) []string {
	var names []string
	visited := map[string]bool{}
	var visit func(string)
	visit = func(name string) {
		if _, wanted := want[name]; !wanted || visited[name] {
			return
		}
		visited[name] = true
		for _, required := range available[name].Requires {
			visit(required)
		}
		names = append(names, name)
	}
	for name := range spec.Sorted(want) {
		visit(name)
	}
	return names
}

func (d *databaseSession) planExtension(name string, available map[string]availableExtension, installed map[string]spec.Extension) (step, error) {
	at, want := d.at.Child("extensions", name), d.want.Extensions[name]
	control, found := available[name]
	if !found {
		return step{}, errorAt(at, "the extension %s is not available: check the name, and install the extension's package on every node", name)
	}
	for _, required := range control.Requires {
		if _, wanted := d.want.Extensions[required]; !wanted && installed[required].Version == "" {
			return step{}, errorAt(at, "the extension %s requires %s: add %[2]s under extensions", name, required)
		}
	}
	sql := "CREATE EXTENSION " + quoteName(name)
	// Without a schema, the session's search_path would select pg_catalog. PostgreSQL creates a required schema itself.
	if schema := cmp.Or(want.Schema, control.Schema, "public"); schema != control.Schema {
		sql += " SCHEMA " + quoteName(schema)
	}
	if want.Version != "" {
		sql += " VERSION " + quoteText(want.Version)
	}
	return step{at, spec.Add, "extension " + name, "in " + d.object, sql}, nil
}

func (d *databaseSession) planExtensionUpdate(name string, have spec.Extension) []step {
	var steps []step
	alter := func(field, have, want, clause string) {
		if want != "" && want != have {
			detail := describeTransition("extension "+name+", "+field, have, want)
			steps = append(steps, step{d.at.Child("extensions", name, field), spec.Alter, d.object, detail, "ALTER EXTENSION " + quoteName(name) + clause})
		}
	}
	want := d.want.Extensions[name]
	alter("version", have.Version, want.Version, " UPDATE TO "+quoteText(want.Version))
	alter("schema", have.Schema, want.Schema, " SET SCHEMA "+quoteName(want.Schema))
	return steps
}
