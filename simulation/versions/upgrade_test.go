package versions_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// longPause is far longer than the pause on an idle machine, because pg_upgrade competes with the test for the CPU.
const longPause = 3 * time.Minute

// lightLoadRules returns rules with a low request rate, unless RATE is set. The cluster must work off all requests that
// queue up during a long pause.
func lightLoadRules(t *testing.T) faulttest.Rules {
	t.Helper()
	return faulttest.Rules{Patience: 15 * time.Minute, Hung: longPause, Shoppers: longPause, Rate: readNumberEnv(t, "RATE", 5)}
}

// upgradeArgs returns the pgctl arguments for the upgrade.
func (b *bed) upgradeArgs() string {
	return "upgrade --to " + b.targetMajor + " -y --no-check --max-pause=" + longPause.String()
}

var rollbackArgs = "upgrade --undo -y --max-pause=" + longPause.String()

const ordersSQL = `CREATE TABLE orders (id serial PRIMARY KEY, what text); CREATE TABLE visits (n int)`

// insertOrder uses a sequence, and changes a table that has no primary key.
func (b *bed) insertOrder(what string) {
	b.t.Helper()
	b.sql("SET synchronous_commit = on", "INSERT INTO orders (what) VALUES ('"+what+"'); INSERT INTO visits VALUES (0); UPDATE visits SET n = n + 1")
}

func (b *bed) expectOrders(want ...string) {
	b.t.Helper()
	n := len(want)
	got := b.sql(`SELECT string_agg(what, ' ' ORDER BY id) || ' ' || (SELECT sum(n) FROM visits) FROM orders`)
	if text := fmt.Sprint(strings.Join(want, " "), " ", n*(n+1)/2); got != text {
		b.t.Errorf("orders and visits are %q, want %q", got, text)
	}
}

func (b *bed) readUpgradeStatus() failover.UpgradeStatus {
	b.t.Helper()
	u, err := b.client().Upgrades().Status(b.timeoutContext())
	testkit.NoError(b.t, err)
	return u
}

// awaitRollbackReplication waits until rollback replication runs and would survive the loss of the primary.
func (b *bed) awaitRollbackReplication() {
	b.t.Helper()
	b.await("rollback replication", func() bool {
		u := b.readUpgradeStatus()
		return !u.Fragile && u.WayBack != nil && u.WayBack.Follows
	})
}

// TestUpgrade upgrades and rolls back under load, with TLS and tokens.
func TestUpgrade(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	b := startOnPostgres15(t, localcluster.Options{Secure: true})
	b.installSampleData(int(readNumberEnv(t, "UNITS", 10_000)))
	b.sql(ordersSQL)
	b.insertOrder("first")
	b.runUnderLoad(lightLoadRules(t), func(s *simulation.Session) {
		b.runPgctlUnderLoad(s, b.upgradeArgs())
		b.checkVersionAndData(b.targetMajor)
		if got := b.sql("SELECT count(*) > 0 FROM pg_stats WHERE tablename = 'assignment'"); got != "t" {
			t.Error("the planner has no statistics")
		}
		b.insertOrder("second")
		b.sql("CREATE TABLE later AS SELECT 4711 AS n")
		b.runPgctlUnderLoad(s, rollbackArgs)
		b.checkVersionAndData("15")
	})
	b.insertOrder("third")
	b.expectOrders("first", "second", "third")
	if got := b.sql("SELECT n FROM later"); got != "4711" {
		t.Errorf("the table that was made meanwhile has %q", got)
	}
}

// TestUpgrade_toTheEnd upgrades, rolls back, upgrades again and finishes, with backups, a sink and a switchover. It
// also checks that a rollback that would lose data is refused.
func TestUpgrade_toTheEnd(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	b := startOnPostgres15(t, localcluster.Options{})
	b.installSampleData(int(readNumberEnv(t, "UNITS", 10_000)))
	b.sql(ordersSQL)
	testkit.NoError(b.t, os.WriteFile(filepath.Join(b.Dir(), "keys"), []byte("backup-passphrase = correct horse\n"), 0o600))
	b.expect(true, "backup set -y --test-every=0 --repository "+b.makeWritableDir("repository"))
	b.xpd("sink", "add", "lake", b.makeWritableDir("lake"), "--tables", "events")
	b.awaitBackup(15)
	generation := b.sql("SELECT generation FROM stream")
	b.insertOrder("first")

	b.runUnderLoad(lightLoadRules(t), func(s *simulation.Session) {
		b.runPgctlUnderLoad(s, b.upgradeArgs())
		b.insertOrder("second")
		b.awaitBackup(b.readUpgradeStatus().To)
		b.awaitRollbackReplication()
		b.runPgctlUnderLoad(s, "switchover -y")
		b.insertOrder("third")
		b.runPgctlUnderLoad(s, rollbackArgs)
		b.checkVersionAndData("15")
		b.insertOrder("fourth")
		b.awaitBackup(15)
		b.expectRestoredOrders("15", "first second third fourth")

		b.runPgctlUnderLoad(s, b.upgradeArgs())
		expectApplyErrorReported(b)
		b.sql("SELECT lo_from_bytea(0, 'a picture')")
		b.awaitBackup(b.readUpgradeStatus().To)
		b.expect(false, "upgrade -y --undo", "rows would be lost", "large objects")
		b.runPgctlUnderLoad(s, "upgrade -y --finish")
		b.checkVersionAndData(b.targetMajor)
		b.insertOrder("fifth")
	})
	b.expectOrders("first", "second", "third", "fourth", "fifth")
	b.expectRestoredOrders(b.targetMajor, "first second third fourth fifth")
	b.xpd("sink", "wait", "lake")
	if got := b.sql("SELECT generation FROM stream"); got != generation {
		t.Errorf("the sink was backfilled again: generation %s after %s", got, generation)
	}
	b.expect(false, "upgrade -y --undo", "no old version is available for a rollback")
	b.await("the cleanup of rollback replication", func() bool {
		left, _ := filepath.Glob(filepath.Join(b.Dir(), "*", "pg", "data.*"))
		return len(left) == 0 && b.sql(`SELECT (SELECT count(*) FROM pg_publication) + count(*) FROM pg_replication_slots WHERE slot_type = 'logical'`) == "0"
	})
	for _, args := range []string{"tune checks", "tune queries", "top", "doctor"} {
		if _, all, code := b.runProgram("pgctl", strings.Fields(args)...); code > 2 || strings.Contains(all, "SQLSTATE") {
			t.Errorf("pgctl %s: exit code %d\n%s", args, code, all)
		}
	}
}

// expectApplyErrorReported writes a row that only the old version rejects. pgctl doctor must report that before anybody requests a rollback.
func expectApplyErrorReported(b *bed) {
	b.t.Helper()
	b.awaitRollbackReplication()
	old := func(sql string) {
		sockets := filepath.Join(b.Dir(), string(b.readUpgradeStatus().Keeper), "pg", "bak")
		if out, err := exec.CommandContext(b.t.Context(), "psql", "-X", "-h", sockets, "-p", "5432", "-U", "xpd_admin", "xpd", "-c", sql).CombinedOutput(); err != nil {
			b.t.Fatalf("%s: %v: %s", sql, err, out)
		}
	}
	old("INSERT INTO orders VALUES (-1, 'here first')")
	b.sql("INSERT INTO orders VALUES (-1, 'again')", "DELETE FROM orders WHERE id = -1")
	b.await("word of it", func() bool {
		_, found, _ := b.runProgram("pgctl", "--json", "doctor")
		return strings.Contains(found, "cannot be applied: duplicate key value")
	})
	old("DELETE FROM orders WHERE id = -1")
	b.awaitRollbackReplication()
}

func (b *bed) xpd(args ...string) {
	b.t.Helper()
	if _, all, code := b.runProgram("xpd", args...); code != 0 {
		b.t.Fatalf("xpd %s: %s", args, all)
	}
}

// awaitBackup waits until no job runs and a backup of the given version has ended since the last version change.
func (b *bed) awaitBackup(major int) {
	b.t.Helper()
	backups, since := b.client().Backups(), b.readUpgradeStatus().Since
	b.await(fmt.Sprint("a backup of ", major), func() bool {
		held, _ := backups.List(b.timeoutContext())
		s, err := backups.Status(b.timeoutContext())
		return err == nil && s.Job == nil && len(held) > 0 && slices.ContainsFunc(held[0].Backups, func(backup pgcluster.Backup) bool {
			return backup.Major == major && backup.Ended.After(since)
		})
	})
}

// expectRestoredOrders restores the latest backup to a directory, and checks its orders and its version.
func (b *bed) expectRestoredOrders(major, want string) {
	b.t.Helper()
	dir := filepath.Join(b.Dir(), "look")
	b.expect(true, "restore --latest --to "+dir)
	got, err := exec.CommandContext(b.t.Context(), "sh", "-c",
		`psql -XAt -h "$0" -p 5432 -U xpd_admin xpd -c "SELECT string_agg(what, ' ' ORDER BY id) FROM orders" -c 'SHOW server_version_num'
runuser -u postgres -- /usr/lib/postgresql/$1/bin/pg_ctl stop -s -m immediate -D "$0/data" 2>/dev/null; rm -r "$0"`, dir, major).Output()
	if !strings.HasPrefix(string(got), want+"\n"+major) || err != nil {
		b.t.Errorf("the restored copy has %q, %v; want %q with %s", got, err, want, major)
	}
}

// TestUpgrade_killed kills the primary's PostgreSQL, or its whole host, in each phase of the upgrade and of the
// rollback. It also kills the standby that produces the new data directory.
func TestUpgrade_killed(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	b := startOnPostgres15(t, localcluster.Options{})
	b.installSampleData(int(readNumberEnv(t, "UNITS", 10_000)))
	cases := []killCase{}
	for _, phases := range []string{"upgrade prepare checkpoint stop convert link promote barrier", "undo copy seal drain link promote barrier"} {
		kind, names, _ := strings.Cut(phases, " ")
		for name := range strings.FieldsSeq(names) {
			k := killCase{failover.Kind(kind), failover.Phase(name), "host"}
			cases = append(cases, k)
			stopped := k.kind == failover.KindUpgrade && (name == "convert" || name == "link")
			if k.target = "postgres"; !stopped {
				cases = append(cases, k)
			}
			if k.target = "source"; name == "convert" || name == "drain" || name == "link" {
				cases = append(cases, k)
			}
		}
	}
	for _, k := range cases {
		stranded := false
		if !t.Run(fmt.Sprintf("%s/%s/%s", k.kind, k.phase, k.target), func(t *testing.T) { stranded = k.run(b.forSubtest(t)) }) {
			return
		}
		if stranded {
			testkit.NoError(b.t, b.Stop(b.timeoutContext()))
			b = startOnPostgres15(t, localcluster.Options{})
			b.installSampleData(int(readNumberEnv(t, "UNITS", 10_000)))
		}
	}
	b.runUnderLoad(lightLoadRules(t), func(s *simulation.Session) {
		b.ensureUpgraded(s, true)
		b.runPgctlUnderLoad(s, "upgrade -y --finish")
	})
	b.checkVersionAndData(b.targetMajor)
}

// forSubtest returns a copy of b that reports to a subtest.
func (b *bed) forSubtest(t *testing.T) *bed { //nolint:thelper // it checks nothing
	within := *b
	within.t = t
	return &within
}

// ensureUpgraded upgrades the cluster or, if upgraded is false, rolls it back. It does nothing if the cluster is
// already in that state.
func (b *bed) ensureUpgraded(s *simulation.Session, upgraded bool) {
	b.t.Helper()
	switch is := b.readUpgradeStatus().Stage == failover.StageUpgraded; {
	case upgraded && !is:
		b.runPgctlUnderLoad(s, b.upgradeArgs())
	case is && !upgraded:
		b.runPgctlUnderLoad(s, rollbackArgs)
	}
}

type killCase struct {
	kind   failover.Kind
	phase  failover.Phase // "copy" means before the first phase of a rollback.
	target string
}

// run runs the case and reports whether rollback replication has broken, which a kill in a new primary's first seconds
// may cause.
func (k killCase) run(b *bed) (stranded bool) {
	b.t.Helper()
	var u failover.UpgradeStatus
	b.runUnderLoad(lightLoadRules(b.t), func(s *simulation.Session) {
		if b.ensureUpgraded(s, k.kind == failover.KindUndo); k.kind == failover.KindUndo {
			b.awaitRollbackReplication()
		}
		b.disturb(s, b.t.Name(), func() {
			var begun failover.UpgradeStatus
			var err error
			if upgrades := s.Client.Upgrades(); k.kind == failover.KindUndo {
				begun, err = upgrades.Undo(b.timeoutContext(), longPause, "")
			} else {
				begun, err = upgrades.Begin(b.timeoutContext(), int(readNumberEnv(b.t, "XPD_PG", 0)), longPause, "")
			}
			testkit.NoError(b.t, err)
			k.killInPhase(b, s)
			b.await("its end", func() bool { // The responding node may not know of the request yet.
				u = b.readUpgradeStatus()
				return u.ID == begun.ID && u.Undo >= begun.Undo && !u.Busy()
			})
		})
	})
	b.t.Log(u.Text)
	if u.Stage != failover.StageUpgraded {
		b.checkVersionAndData("15")
		return false
	}
	b.checkVersionAndData(b.targetMajor)
	b.await("the status of rollback replication", func() bool {
		way := b.readUpgradeStatus().WayBack
		stranded = way != nil && way.Broken != ""
		return stranded || way != nil && way.Follows
	})
	if stranded && (k.kind == failover.KindUndo || k.phase != failover.PhasePromote && k.phase != failover.PhaseBarrier) {
		b.t.Errorf("rollback replication has broken: %s", b.readUpgradeStatus().Text)
	}
	return stranded
}

// killInPhase kills the target as soon as the operation has reached the phase.
func (k killCase) killInPhase(b *bed, s *simulation.Session) {
	b.t.Helper()
	ctx := b.timeoutContext()
	var now client.Cluster
	testkit.NoError(b.t, poll.Until(ctx, 3*time.Millisecond, func(ctx context.Context) (reached bool, err error) {
		seen := now.Op != nil
		if now, err = s.Client.Cluster(ctx); err != nil || now.Op == nil {
			return seen || k.phase == "copy", err
		}
		return k.phase == "copy" || slices.ContainsFunc(now.Op.Steps, func(p failover.PhaseTime) bool { return p.Phase == k.phase }), nil
	}))
	if now.Op == nil && k.phase != "copy" && b.readUpgradeStatus().Reason != "" {
		b.t.Errorf("the operation was abandoned before that phase: %s", b.readUpgradeStatus().Reason)
	}
	victim, phase := now.Primary, failover.Phase("none")
	if now.Op != nil {
		if victim, phase = now.Op.From, now.Op.Phase; k.target == "source" {
			victim = now.Op.To
		}
	}
	if k.target == "postgres" { // Retry, because a new primary's PostgreSQL may not be running yet.
		testkit.NoError(b.t, poll.Until(ctx, 3*time.Millisecond, func(context.Context) (bool, error) {
			return b.KillPostgres(victim) == nil || k.phase == failover.PhaseStop, nil
		}))
		s.Say("kill -9 of PostgreSQL on %s in phase %s", victim, phase)
		return
	}
	testkit.NoError(b.t, b.KillNode(ctx, victim))
	s.Say("kill -9 of all on %s in phase %s", victim, phase)
	testkit.NoError(b.t, s.Hold(ctx, 4*time.Second))
	s.Repaired()
	testkit.NoError(b.t, b.StartNode(victim))
}

// TestSpeed measures the write pauses, and logs them with the dry run's estimate.
func TestSpeed(t *testing.T) { //nolint:paralleltest // see above
	if os.Getenv("XPD_BENCH") != "upgrade" {
		t.Skip("make bench-upgrade runs this test")
	}
	b := startOnPostgres15(t, localcluster.Options{})
	b.importPastExperiment(int(readNumberEnv(t, "UNITS", 1_000_000)))
	b.sql("CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, unit uuid, at timestamptz, total bigint, what text)")
	for b.sql(fmt.Sprintf("SELECT pg_database_size('xpd') / 1024.0 ^ 3 < %f", readNumberEnv(t, "GB", 1))) == "t" {
		b.sql("SET synchronous_commit = on", `INSERT INTO orders (unit, at, total, what) SELECT md5((i / 10)::text)::uuid, clock_timestamp(), i % 9999,
			repeat('{"device": "phone", "country": "DE", "page": "/basket"} ', 12) FROM generate_series(1, 60000) i`)
		testkit.NoError(b.t, b.WaitReady(b.timeoutContext()))
	}
	b.sql("VACUUM ANALYZE", "CHECKPOINT")
	testkit.NoError(b.t, b.WaitReady(b.timeoutContext()))
	var plan explain.UpgradePlan
	testkit.NoError(b.t, json.Unmarshal([]byte(b.expect(true, "--json upgrade --dry-run --to "+b.targetMajor)), &plan))
	usual := faulttest.Rules{Patience: time.Hour, Hung: longPause} // Clients keep their default timeout.
	r := b.runUnderLoad(usual, func(s *simulation.Session) {
		for range int(readNumberEnv(t, "ROUNDS", 3)) {
			b.runPgctlUnderLoad(s, b.upgradeArgs())
			b.runPgctlUnderLoad(s, rollbackArgs)
		}
	})
	b.checkVersionAndData("15")
	lines := fmt.Sprintf("\n%s, %d requests, %d failed; the dry run expects a pause of %.1f s\n",
		b.sql("SELECT pg_size_pretty(pg_database_size('xpd'))"), r.Requests.Made, r.Requests.Failed, plan.Pause.Seconds())
	for _, d := range r.Disturbances {
		lines += fmt.Sprintf("%-20s writes paused %5.1f s, all nodes back after %5.1f s\n", strings.Split(d.Name, " -y")[0], time.Duration(d.Pause).Seconds(), time.Duration(d.Healed).Seconds())
	}
	t.Log(lines)
}
