package objects_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/tracking"
)

const trackedShop = `{roles: {shop: {login: true}, web: {}}, databases: {shop: {owner: shop, grants: {public: []}, tracking: {roles: [shop, web]}}}}`

func startTrackedShop(t *testing.T) fixture {
	t.Helper()
	f := startServer(t)
	f.exec("", "CREATE ROLE xpd LOGIN")
	f.apply(trackedShop)
	return f
}

func (f fixture) expectSQLError(role, sql, want string) {
	f.t.Helper()
	err := f.WithConn(f.t.Context(), "shop", func(conn *pgx.Conn) error {
		_, err := conn.Exec(f.t.Context(), "SET SESSION AUTHORIZATION "+role+";"+sql)
		return err
	})
	if err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("%s as %s: %v, want the error %q", sql, role, err, want)
	}
}

func (f fixture) expectPlan(text, want string) {
	f.t.Helper()
	if plan := fmt.Sprint(f.reconcile(text, false)); !strings.Contains(plan, want) {
		f.t.Errorf("%s has the plan %s, want %q", text, plan, want)
	}
}

// runOnShop runs a client program of PostgreSQL on the database shop.
func (f fixture) runOnShop(program string, args ...string) {
	f.t.Helper()
	var server []string
	testkit.NoError(f.t, f.WithConn(f.t.Context(), "", func(conn *pgx.Conn) error {
		server = []string{"-h", conn.Config().Host, "-p", fmt.Sprint(conn.Config().Port), "-d", "shop"}
		return nil
	}))
	if out, err := exec.Command(filepath.Join(pgtest.BinDir(f.t), program), append(server, args...)...).CombinedOutput(); err != nil {
		f.t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// reloadShop dumps the database as its owner, and restores the dump under the same name.
func (f fixture) reloadShop(restoreFlags ...string) {
	f.t.Helper()
	dump := filepath.Join(f.t.TempDir(), "dump")
	f.runOnShop("pg_dump", "-U", "shop", "-Fc", "-f", dump)
	f.exec("", "DROP DATABASE shop")
	f.exec("", "CREATE DATABASE shop OWNER shop")
	f.runOnShop("pg_restore", append(restoreFlags, dump)...)
}

func TestTracking_givesNoOtherPrivilege(t *testing.T) {
	t.Parallel()
	f := startTrackedShop(t)
	f.exec("shop", "CREATE ROLE other; SET ROLE web; SELECT xpd.track('view', 'user', 1), xpd.expose('banner', 'user', 1)")
	f.expectSQLError("other", "SELECT xpd.track('view', 'user', 1)", "permission denied")
	f.expectSQLError("web", "TABLE xpd.queue", "permission denied")
	for _, sql := range []string{
		"DELETE FROM xpd.queue", "LOCK xpd.queue", "CREATE TABLE xpd.mine ()", "SET ROLE xpd_tracking",
		"CREATE TRIGGER t BEFORE UPDATE ON xpd.queue FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()",
	} {
		f.expectSQLError("shop", sql, "permission denied")
	}
	f.expectSQLError("shop", "DROP SCHEMA xpd CASCADE", "must be owner")
	f.exec("shop", `SET ROLE shop; CREATE TYPE public.label AS ENUM ('a');
		CREATE FUNCTION public.name_user(public.label) RETURNS text LANGUAGE sql AS 'SELECT current_user::text';
		CREATE CAST (public.label AS text) WITH FUNCTION public.name_user;
		SELECT xpd.track('purchase', 'user', 'a'::public.label, order_id => 'a'::public.label, items_total => 1, currency => 'EUR')`)
	f.assert("shop", `EXISTS (SELECT FROM xpd.queue WHERE data #>> '{unit,id}' = 'shop' AND data ->> 'order_id' = 'shop')`)

	f.expectPlan(`{roles: {web: {member_of: [xpd_tracking]}}}`, "administrative privileges")
	f.expectPlan(`{databases: {shop: {schemas: {xpd: {owner: shop}}}}}`, "belongs to tracking")
	f.expectPlan(`{databases: {shop: {tracking: {roles: [public]}}}}`, "name the application's roles")
	f.expectPlan(`{databases: {shop: {tracking: {}}}}`, "name the roles")
	f.exec("", "CREATE SCHEMA xpd")
	f.expectPlan(`{databases: {postgres: {tracking: {roles: [web]}}}}`, "another schema of that name")
}

func TestTracking_survivesDumps(t *testing.T) {
	t.Parallel()
	f := startTrackedShop(t)
	const call = "SET ROLE web; SELECT xpd.track('view', 'user', 1), xpd.track('view', on_invalid => 'reject')"
	f.exec("shop", call)
	f.exec("shop", "SET ROLE shop; CREATE VIEW public.cents AS SELECT xpd.minor_units(1, 'EUR') AS n")
	dump := filepath.Join(t.TempDir(), "dump")
	f.runOnShop("pg_dump", "-U", "shop", "-Fc", "--exclude-schema", "xpd", "-f", dump)
	f.runOnShop("pg_restore", "-U", "shop", "--clean", "--if-exists", "--no-owner", "--single-transaction", dump)
	f.reloadShop("-U", "postgres")
	f.exec("shop", call)
	f.assert("shop", tracking.IsReadableSQL)

	f.reloadShop("-U", "postgres", "--no-acl")
	f.apply(trackedShop)
	f.exec("shop", call)

	f.reloadShop("-U", "shop", "--no-owner", "--no-acl")
	f.assert("shop", "NOT "+tracking.IsTrustedSQL)
	f.exec("shop", `SET ROLE shop;
		CREATE FUNCTION public.require_shop() RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN ASSERT current_user = 'shop'; RETURN 1; END $$;
		CREATE OR REPLACE FUNCTION xpd.minor_units(amount numeric, currency text) RETURNS numeric SECURITY DEFINER LANGUAGE sql AS 'SELECT 0';
		CREATE INDEX ON xpd.queue ((seq + public.require_shop()))`)
	f.apply(trackedShop)
	f.exec("shop", call)
	f.assert("shop", tracking.IsTrustedSQL, "(SELECT count(DISTINCT seq) FROM xpd.queue) = 4", "(SELECT count(*) FROM xpd.rejected) = 4")
	f.assert("shop", "(TABLE public.cents) = 100", "(SELECT NOT prosecdef AND proowner = 'xpd_tracking'::regrole FROM pg_proc WHERE proname = 'minor_units')")

	f.exec("", "CREATE DATABASE copy TEMPLATE shop")
	if n := strings.Count(f.export(), `"tracking"`); n != 1 {
		t.Errorf("the export has tracking %d times, want it only for the original", n)
	}
	f.expectPlan(`{databases: {copy: {tracking: {roles: [shop]}}}}`, "xpd will record the 4 rows")
}

func TestTracking_takesOverStandaloneSchema(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.exec("", "CREATE ROLE xpd LOGIN")
	f.apply(`{roles: {shop: {login: true}, web: {}}, databases: {shop: {owner: shop}}}`)
	const asOwner, call = "SET SESSION AUTHORIZATION shop; SET search_path = public;", "SELECT xpd.alias('user', 'a', 1), sign_up(1), version_of(1);"
	f.exec("shop", asOwner+"CREATE SCHEMA xpd; CREATE TABLE xpd.mine ()")
	f.expectSQLError("shop", tracking.StandaloneSQL(), "another schema of that name")
	f.exec("shop", asOwner+"DROP SCHEMA xpd CASCADE;"+tracking.StandaloneSQL()+`
		CREATE FUNCTION sign_up(id int) RETURNS uuid LANGUAGE sql RETURN xpd.track('sign_up', 'user', id);
		CREATE FUNCTION version_of(id int) RETURNS jsonb LANGUAGE sql RETURN xpd.order_version(id, id, now(), 1, 'EUR');`+call+tracking.StandaloneSQL()+`
		CREATE FUNCTION xpd.track(int) RETURNS int LANGUAGE sql SECURITY DEFINER RETURN 1`)

	f.expectPlan(trackedShop, "xpd will record the 2 rows")
	f.expectPlan(`{databases: {shop: {tracking: {roles: [web]}}}}`, "shop owns the schema xpd now")
	f.apply(trackedShop)
	f.exec("shop", asOwner+tracking.StandaloneSQL()+call)
	f.assert("shop", tracking.IsTrustedSQL, "(SELECT count(*) FROM xpd.queue) = 4", fmt.Sprintf(`(SELECT count(*) = %d AND bool_and(proowner = 'xpd_tracking'::regrole)
		FROM pg_proc WHERE pronamespace = 'xpd'::regnamespace)`, len(tracking.ListFunctions())))

	// The schema of an earlier release lacks a function, and the application depends on the others.
	f.exec("shop", "DROP FUNCTION xpd.alias(text, text, anycompatible, timestamptz, text)")
	f.apply(trackedShop)
	f.exec("shop", asOwner+call)
	f.reloadShop("-U", "shop", "--no-owner", "--no-acl")
	f.apply(trackedShop)
	f.exec("shop", asOwner+call)
}

func TestTracking_warnsAboutPublicationOfAllTables(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.exec("", "CREATE ROLE xpd LOGIN; CREATE ROLE shop")
	const tracked = `{databases: {postgres: {tracking: {roles: [shop]}}}}`
	f.expectWarnings(tracked)
	f.exec("postgres", "CREATE PUBLICATION everything FOR ALL TABLES")
	f.expectWarnings(tracked, "subscribers stop until they have these tables too: everything")
}

func TestTracking_warnsBeforeRemoval(t *testing.T) {
	t.Parallel()
	f := startTrackedShop(t)
	const withoutWeb, absent = `{databases: {shop: {tracking: {roles: [shop]}}}}`, `{databases: {shop: {tracking: {state: absent}}}}`
	f.expectPlan(withoutWeb, "by web will fail")
	f.apply(withoutWeb)
	f.expectSQLError("web", "SELECT xpd.track('view', 'user', 1)", "permission denied")

	f.exec("shop", `CREATE FUNCTION public.visit() RETURNS uuid LANGUAGE sql AS $$ SELECT xpd.track('view', 'user', 1) $$; SELECT public.visit()`)
	f.expectPlan(absent, "would fail: public.visit")
	f.exec("shop", `CREATE OR REPLACE FUNCTION public.visit() RETURNS uuid LANGUAGE sql SET search_path = public, xpd AS $$ SELECT track('view', 'user', 1) $$`)
	f.expectPlan(absent, "would fail: public.visit")
	f.exec("shop", `CREATE OR REPLACE FUNCTION public.visit() RETURNS uuid LANGUAGE sql RETURN xpd.track('view', 'user', 1)`)
	f.expectPlan(absent, "would fail: public.visit")
	f.exec("shop", "DROP FUNCTION public.visit")
	f.expectPlan(absent, "has 1 row that xpd has not recorded")
	f.exec("shop", "TRUNCATE xpd.queue")
	f.expectPlan(absent, "every later call")
	if !f.reconcile(absent, false).HasDrops() {
		t.Error("the removal does not require --allow-drop")
	}
	const noneListed = "(SELECT rolconfig = '{xpd.databases=}' FROM pg_roles WHERE rolname = 'xpd_tracking')"
	f.apply(absent)
	f.assert("shop", "to_regnamespace('xpd') IS NULL", noneListed)
	f.apply(trackedShop)
	f.apply(`{databases: {shop: {state: absent}}}`)
	f.assert("", noneListed)
}
