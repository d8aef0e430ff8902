package objects_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

func TestReconcile_inheritAppliesToExistingMemberships(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.apply(`roles: {staff: {}, lead: {}, ann: {member_of: [staff]}}`)
	f.exec("", `GRANT staff TO lead WITH ADMIN OPTION; SET ROLE lead; GRANT staff TO ann`)
	f.apply(`roles: {ann: {inherit: false}}`)
	f.assert("", `NOT pg_has_role('ann', 'staff', 'usage')`, `pg_has_role('ann', 'staff', 'member')`)
	f.apply(`roles: {ann: {inherit: true}}`)
	f.assert("", `pg_has_role('ann', 'staff', 'usage')`)
	if pgtest.Major(t) == "15" { // The remaining grants do not exist in this version.
		return
	}

	f.exec("", `ALTER ROLE ann NOINHERIT`)
	if plan := f.reconcile(f.export(), false); len(plan.Changes)+len(plan.Errors) > 0 {
		t.Errorf("the export has the plan %v", plan)
	}
	f.apply(`roles: {ann: {inherit: false}}`)
	f.assert("", `NOT pg_has_role('ann', 'staff', 'usage')`)

	f.exec("", `CREATE ROLE deputy; GRANT pg_read_server_files TO deputy WITH INHERIT false`)
	f.expectErrors(map[string]string{`roles: {deputy: {inherit: true}}`: "administrative privileges"})

	f.exec("postgres", `CREATE TABLE public.t (); GRANT ALL ON public.t TO ann`)
	f.expectWarnings(`databases: {postgres: {schemas: {public: {tables: {t: {ann: []}}}}}}`, "ann keeps maintain on table public.t")
	f.expectWarnings(`databases: {postgres: {schemas: {public: {tables: {t: {ann: [all]}}}}}}`)
}

// expectErrors checks that the dry run of each text has an error with the given part.
func (f fixture) expectErrors(cases map[string]string) {
	f.t.Helper()
	for text, want := range cases {
		if got := f.reconcile(text, false).Errors; !strings.Contains(fmt.Sprint(got), want) {
			f.t.Errorf("%s: the errors are %v, want %q", text, got, want)
		}
	}
}

func TestReconcile_sessionDefaultsAndExpiry(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.expectErrors(map[string]string{
		`roles: {a: {settings: {synchronous_commit: "off"}}}`:        "a role cannot set synchronous_commit, because xpd manages",
		`databases: {d: {settings: {synchronous_commit: "off"}}}`:    "a database cannot set synchronous_commit",
		`databases: {d: {settings: {session_preload_libraries: x}}}`: "cannot set session_preload_libraries, because this setting can run code",
		`databases: {postgres: {settings: {work_mem: 8MB}}}`:         "xpd connects to the database postgres",
		`databases: {d: {settings: {work_mem: much}}}`:               "databases.d.settings.work_mem: invalid value",
		`roles: {a: {valid_until: 03/04/2027}}`:                      "roles.a.valid_until: invalid time",
	})
	f.apply(`{roles: {a: {valid_until: "2037-06-30 18:00+02:00"}, b: {valid_until: "2037-01-02"}},
  databases: {d: {settings: {timezone: Asia/Tokyo, search_path: "app, public", temp_file_limit: 1GB}}}}`)
	const config = `(SELECT setconfig FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase WHERE datname = 'd' AND setrole = 0)`
	f.assert("", config+` @> ARRAY['TimeZone=Asia/Tokyo', 'search_path=app, public']`, `(SELECT count(*) = 1 FROM pg_db_role_setting)`,
		`(SELECT rolvaliduntil = '2037-06-30 16:00Z' FROM pg_roles WHERE rolname = 'a')`)
	if exported := f.export(); !strings.Contains(exported, `"timezone":"Asia/Tokyo"`) || !strings.Contains(exported, `"valid_until":"2037-01-02 00:00:00Z"`) {
		t.Errorf("the export is %s", exported)
	}
	f.apply(`{roles: {a: {valid_until: infinity}}, databases: {d: {settings: {timezone: null, search_path: app}}}}`)
	f.assert("", config+` = ARRAY['search_path=app', 'temp_file_limit=1GB']`, `(SELECT rolvaliduntil = 'infinity' FROM pg_roles WHERE rolname = 'a')`)
}
