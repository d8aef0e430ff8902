package versions_test

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// TestUpgrade_dryRun creates blockers, and removes them as the dry run advises.
func TestUpgrade_dryRun(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	faulttest.Slow(t)
	b := startOnPostgres15(t, localcluster.Options{Settings: []string{
		"wal_level=logical", "max_prepared_transactions=1", "vacuum_defer_cleanup_age=0",
		"archive_mode=on", "archive_command=/bin/true",
	}})
	dry := "upgrade --dry-run --to " + b.targetMajor
	b.expect(false, "upgrade --dry-run --to 15", "the cluster runs PostgreSQL 15")
	b.expect(false, "upgrade --dry-run --to 16", "apt-get install postgresql-16")

	b.queryNode("n3", "ALTER SYSTEM SET old_snapshot_threshold = -1")
	b.sql("CREATE EXTENSION adminpack", "CREATE ROLE clerk", "ALTER ROLE clerk SET force_parallel_mode = on",
		"CREATE DATABASE closed ALLOW_CONNECTIONS false", "SELECT pg_create_logical_replication_slot('reader', 'pgoutput')",
		"CREATE SUBSCRIPTION other CONNECTION 'dbname=none' PUBLICATION p WITH (connect = false, slot_name = NONE)",
		`CREATE TABLE visits (page text COLLATE "de-x-icu"); CREATE INDEX by_page ON visits (page); CREATE UNLOGGED TABLE carts (n int)`,
		`UPDATE pg_collation SET collversion = '1.0' WHERE collname = 'de-x-icu'`, // simulates an upgrade of the ICU library
		"SELECT lo_create(0)", "BEGIN; INSERT INTO visits VALUES ('a'); PREPARE TRANSACTION 'half'")
	b.expect(false, dry,
		"adminpack 2.1 (database xpd)", "$libdir/adminpack", "n3: old_snapshot_threshold no longer exists", "force_parallel_mode no longer exists (of ROLE clerk)",
		"vacuum_defer_cleanup_age no longer exists", "reader (database xpd)", "other (database xpd)", "half (database xpd)", "- closed",
		"public.by_page de-x-icu, built with 1.0", "public.visits (database xpd", "public.carts", "Large objects", "your own WAL archive", "cannot start")

	b.queryNode("n3", "ALTER SYSTEM RESET old_snapshot_threshold")
	b.sql("ROLLBACK PREPARED 'half'", "DROP EXTENSION adminpack", "ALTER ROLE clerk RESET force_parallel_mode", "DROP DATABASE closed",
		"SELECT pg_drop_replication_slot('reader')", "DROP SUBSCRIPTION other", "CREATE TABLE rights (who aclitem)")
	b.expect(false, dry, "pg_upgrade fails", "public.rights.who")

	// pg_upgrade --check does not detect this blocker.
	b.sql("DROP TABLE rights", "CREATE VIEW checkpoints AS SELECT checkpoints_timed FROM pg_stat_bgwriter")
	b.expect(false, dry, "pg_upgrade fails", `VIEW "public.checkpoints"`, "checkpoints_timed does not exist")

	b.sql("DROP VIEW checkpoints", "CREATE EXTENSION unaccent", "CREATE TYPE mood AS ENUM ('good')",
		"CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)'",
		"CREATE FUNCTION typed(text) RETURNS text STABLE LANGUAGE sql AS 'SELECT $1::mood::text'",
		"CREATE MATERIALIZED VIEW pages AS SELECT plain(page) FROM visits", "CREATE MATERIALIZED VIEW moods AS SELECT typed(page) FROM visits")
	b.installApp()
	testkit.NoError(b.t, b.WaitReady(b.timeoutContext()))
	text := b.expect(true, dry, "public.pages calls public.plain(text), which uses unaccent without a schema",
		`public.moods cannot be refreshed: type "mood" does not exist`, "3 in all (database app", "--no-publications", "Nothing blocks")
	if strings.Contains(text, "public.sales") || strings.Contains(text, "public.stock has a generated column") != (b.targetMajor == "18") {
		t.Error("the dry run must name the table stock only for version 18, and never the view sales")
	}
	var plan explain.UpgradePlan
	testkit.NoError(b.t, json.Unmarshal([]byte(b.expect(true, "--json "+dry)), &plan))
	rehearsed := slices.IndexFunc(plan.Surveys, func(s pgcluster.Survey) bool { return s.Rehearsal > 0 })
	if !plan.Possible || plan.From != 15 || rehearsed < 0 || plan.Surveys[rehearsed].Primary || plan.Pause <= plan.Surveys[rehearsed].Rehearsal {
		t.Errorf("the plan is %+v, want one with a rehearsal on a standby", plan)
	}
	if left, _ := filepath.Glob(filepath.Join(b.Dir(), "*", "pg", "*dry")); len(left) > 0 {
		t.Errorf("%s is left", left)
	}

	b.expect(true, "pause -y --reason test")
	b.expect(false, "upgrade -y --to "+b.targetMajor, "the cluster is paused", "nothing was changed")
	away := plan.Surveys[rehearsed].Node
	testkit.NoError(b.t, b.StopNode(b.timeoutContext(), away))
	b.expect(false, dry, "Some nodes could not be checked: - "+string(away))
}
