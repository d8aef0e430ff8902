package objects_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/yamlfile"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/objects"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

type fixture struct {
	objects.Server

	t *testing.T
}

// startServer starts a dedicated server, because roles are shared by all databases of a server.
func startServer(t *testing.T) fixture {
	t.Helper()
	base, err := pgx.ParseConfig(pgtest.NewCluster(t, 1).DSN(0))
	if err != nil {
		t.Fatal(err)
	}
	return fixture{t: t, Server: objects.Server{
		CheckWritable: func() error { return nil },
		WithConn: func(ctx context.Context, database string, f func(*pgx.Conn) error) error {
			config := base.Copy()
			if config.RuntimeParams = pgcluster.AdminSessionSettings("test"); database != "" {
				config.Database = database
			}
			conn, err := pgx.ConnectConfig(ctx, config)
			if err != nil {
				return err
			}
			defer conn.Close(ctx)
			return f(conn)
		},
	}}
}

func (f fixture) exec(database, sql string) {
	f.t.Helper()
	testkit.NoError(f.t, f.WithConn(f.t.Context(), database, func(conn *pgx.Conn) error {
		_, err := conn.Exec(f.t.Context(), sql)
		return err
	}))
}

func (f fixture) assert(database string, conditions ...string) {
	f.t.Helper()
	for _, condition := range conditions {
		f.exec(database, fmt.Sprintf("DO $do$ BEGIN ASSERT %s, $text$%[1]s$text$; END $do$", condition))
	}
}

func (f fixture) reconcile(text string, commit bool) spec.Plan {
	f.t.Helper()
	node, err := yamlfile.Parse([]byte(text))
	testkit.NoError(f.t, err)
	encoded, err := yamlfile.ToJSON(node)
	testkit.NoError(f.t, err)
	run := spec.Run{Commit: commit, AllowDrop: true, Credentials: func(name string) (string, error) { return name, nil }}
	testkit.NoError(f.t, json.Unmarshal(encoded, &run.Objects))
	return objects.Reconcile(f.t.Context(), f.Server, run)
}

func (f fixture) export() string {
	f.t.Helper()
	state, err := objects.Export(f.t.Context(), f.Server)
	testkit.NoError(f.t, err)
	text, err := json.Marshal(state)
	testkit.NoError(f.t, err)
	return string(text)
}

// apply checks that a dry run changes nothing and predicts the real run, and that neither the same text nor an export
// has changes afterwards.
func (f fixture) apply(text string) {
	f.t.Helper()
	before := f.export()
	planned := f.reconcile(text, false)
	if diff := cmp.Diff(before, f.export()); diff != "" || len(planned.Errors) > 0 || len(planned.Changes) == 0 {
		f.t.Fatalf("the dry run returned %v, and changed:\n%s", planned, diff)
	}
	if diff := cmp.Diff(planned, f.reconcile(text, true)); diff != "" {
		f.t.Fatalf("(-dry run +real run):\n%s", diff)
	}
	for _, text := range []string{text, f.export()} {
		if again := f.reconcile(text, false); len(again.Changes)+len(again.Errors) > 0 {
			f.t.Fatalf("%s\nstill has the plan %v", text, again)
		}
	}
}

func TestReconcile_privileges(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.apply(`{roles: {app: {}, reader: {}, other: {}}, databases: {d: {owner: app, schemas: {s: {}}}}}`)
	f.exec("d", `SET ROLE app; CREATE TABLE s.orders (id serial); CREATE TABLE s.cards (); GRANT ALL ON s.orders TO reader, other`)
	f.apply(`databases: {d: {grants: {public: [], app: []}, schemas: {s: {grants: {reader: [USAGE]}, sequences: {"*": {reader: [all]}},
  tables: {"*": {reader: [select]}, cards: {reader: []}, missing: {reader: [insert]}}}}}}`)
	f.exec("d", `SET ROLE app; CREATE TABLE s.later (id serial)`)
	f.assert("d",
		`has_table_privilege('reader', 's.orders', 'select')`, `NOT has_table_privilege('reader', 's.orders', 'delete')`,
		`has_table_privilege('reader', 's.later', 'select')`, `NOT has_table_privilege('reader', 's.cards', 'select')`,
		`has_sequence_privilege('reader', 's.later_id_seq', 'usage')`, `has_schema_privilege('reader', 's', 'usage')`,
		`has_table_privilege('other', 's.orders', 'delete')`, `has_database_privilege('app', 'd', 'connect')`, `NOT has_database_privilege('other', 'd', 'connect')`)

	f.apply(`{roles: {heir: {}}, databases: {d: {owner: heir, grants: {app: [connect]}, schemas: {s: {owner: heir, grants: {other: [usage]}}}}}}`)
	f.assert("d", `has_database_privilege('app', 'd', 'connect')`, `NOT has_database_privilege('app', 'd', 'create')`)
	f.apply(`{roles: {guest: {}}, databases: {d: {grants: {guest: [temp]}}}}`)
	f.apply(`{roles: {guest: {state: absent}}, databases: {d: {grants: {guest: []}}}}`)
}

func TestReconcile_warnsAboutPrivilegesThatStay(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.apply(`{roles: {app: {}, Reader: {}, other: {}}, databases: {d: {owner: app, schemas: {s: {grants: {other: [usage]}}}}}}`)
	f.exec("d", `SET ROLE app; CREATE TABLE s.cards (n int, m int); CREATE TABLE s.orders (n int); CREATE TABLE s.notes (n int);
GRANT SELECT (n, m) ON s.cards TO "Reader", other; GRANT SELECT (n) ON s.notes TO "Reader"; GRANT DELETE ON s.orders TO other WITH GRANT OPTION;
ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO "Reader"; ALTER DEFAULT PRIVILEGES GRANT USAGE ON SEQUENCES TO PUBLIC;
SET ROLE other; GRANT DELETE ON s.orders TO "Reader"; ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT INSERT ON TABLES TO "Reader"`)
	const text = `databases: {d: {schemas: {s: {tables: {"*": {Reader: []}, notes: {Reader: [select]}}, sequences: {"*": {public: []}}}}}}`
	f.apply(text)
	warnings := f.reconcile(text, false).Warnings
	if len(warnings) != 5 || !strings.Contains(fmt.Sprint(warnings), "Reader keeps select on columns of table s.cards") {
		t.Fatalf("got the warnings %q, want five", warnings)
	}
	for _, w := range warnings {
		_, sql, _ := strings.Cut(w.Message, "in the database d, run ")
		f.exec("d", sql)
	}
	if plan := f.reconcile(text, false); len(plan.Warnings)+len(plan.Changes) > 0 {
		t.Errorf("after the suggested statements, the plan is %v", plan)
	}
	f.exec("d", `SET ROLE app; CREATE TABLE s.later ()`)
	f.assert("d", `NOT has_any_column_privilege('Reader', 's.cards', 'select')`, `NOT has_table_privilege('Reader', 's.orders', 'delete')`,
		`NOT has_table_privilege('Reader', 's.later', 'select')`, `has_any_column_privilege('other', 's.cards', 'select')`)
}

func TestReconcile_rolesAndExtensions(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.apply(strings.ReplaceAll(`
roles:
  ODD: {password_credential: one, settings: {search_path: '"$user",App, "a,b"', app.note: it's \, timezone: UTC}}
  a: {}
  b: {member_of: [a, pg_monitor]}
databases:
  ODD: {owner: ODD, schemas: {ODD: {grants: {b: [all]}}}, extensions: {hstore: {schema: ODD}}}
  d: {extensions: {earthdistance: {}, cube: {}, hstore: {version: "1.7"}}}`, "ODD", `O'Neil "Ü"; --\`))
	f.assert("", `(SELECT rolconfig @> ARRAY['search_path="$user", app, "a,b"', 'app.note=it''s \'] FROM pg_roles WHERE rolname = 'O''Neil "Ü"; --\')`)
	f.apply(`roles: {a: {member_of: [b], createdb: true, inherit: false, settings: {search_path: ""}}, b: {member_of: []}}`)
	f.apply(`roles: {a: {settings: {search_path: null}}}`)
	f.assert("", `pg_has_role('a', 'b', 'member')`, `NOT pg_has_role('b', 'pg_monitor', 'member')`)
	f.apply(`databases: {d: {schemas: {util: {}}, extensions: {earthdistance: {state: absent}, cube: {state: absent}, hstore: {version: "1.8", schema: util}}}}`)

	f.exec("d", `CREATE TABLE public.t (h util.hstore); ALTER TABLE public.t OWNER TO a; CREATE ROLE boss SUPERUSER; CREATE ROLE deputy IN ROLE boss`)
	f.expectErrors(map[string]string{
		`roles: {b: {member_of: [a]}}`:                            "roles.b.member_of: role",
		`roles: {b: {member_of: [deputy]}}`:                       "administrative privileges",
		`roles: {b: {member_of: [pg_execute_server_program]}}`:    "administrative privileges",
		`roles: {deputy: {password_credential: one}}`:             "administrative privileges",
		`roles: {boss: {state: absent}}`:                          "administrative privileges",
		`roles: {b: {password_credential: ü}}`:                    "outside ASCII",
		`roles: {a: {state: absent}}`:                             "in the database d",
		`{roles: {a: {state: absent}}, databases: {d: {}}}`:       "in the database d",
		`databases: {d: {extensions: {hstore: {state: absent}}}}`: "remove the dependent objects",
		`databases: {e: {extensions: {earthdistance: {}}}}`:       "requires cube",
		`databases: {e: {extensions: {cube: {version: "99"}}}}`:   "databases.e.extensions.cube: extension",
	})
}

// The primary stops accepting writes at each possible point, and a second run completes the work.
func TestReconcile_resumes(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	for stopAt := 1; ; stopAt++ {
		text := fmt.Sprintf(`{roles: {r%d: {}}, databases: {d%[1]d: {owner: r%[1]d, grants: {public: []}}}}`, stopAt)
		failing, checks := f, 0
		failing.CheckWritable = func() error {
			if checks++; checks >= stopAt {
				return errors.New("closed")
			}
			return nil
		}
		planned, first := f.reconcile(text, false), failing.reconcile(text, true)
		if diff := cmp.Diff(planned.Changes, append(first.Changes, f.reconcile(text, true).Changes...)); diff != "" || checks == 0 {
			t.Fatalf("stopped at check %d of %d (-planned +made):\n%s", stopAt, checks, diff)
		}
		if checks < stopAt {
			return
		}
	}
}
