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
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// longPause is far above that of a quiet machine: pg_upgrade needs processors, which a test shares.
const longPause = 3 * time.Minute

// load is light unless RATE says otherwise: all that piles up in such a pause has to be worked off.
func load(t *testing.T) faulttest.Rules {
	t.Helper()
	return faulttest.Rules{Patience: 15 * time.Minute, Hung: longPause, Shoppers: longPause, Rate: size(t, "RATE", 5)}
}

// up and back are the pgctl arguments for the upgrade and for its rollback.
func (b *bed) up() string {
	return "upgrade --to " + b.to + " -y --no-check --max-pause=" + longPause.String()
}

var back = "upgrade --undo -y --max-pause=" + longPause.String()

const ordersSQL = `CREATE TABLE orders (id serial PRIMARY KEY, what text); CREATE TABLE visits (n int)`

// order writes with a sequence, and changes a table without a key.
func (b *bed) order(what string) {
	b.t.Helper()
	b.sql("SET synchronous_commit = on", "INSERT INTO orders (what) VALUES ('"+what+"'); INSERT INTO visits VALUES (0); UPDATE visits SET n = n + 1")
}

func (b *bed) hasOrders(want ...string) {
	b.t.Helper()
	n := len(want)
	got := b.sql(`SELECT string_agg(what, ' ' ORDER BY id) || ' ' || (SELECT sum(n) FROM visits) FROM orders`)
	if text := fmt.Sprint(strings.Join(want, " "), " ", n*(n+1)/2); got != text {
		b.t.Errorf("orders and visits are %q, want %q", got, text)
	}
}

func (b *bed) upgrade() failover.UpgradeStatus {
	b.t.Helper()
	u, err := b.client().Upgrades().Status(b.timeoutContext())
	b.must(err)
	return u
}

// awaitRollbackReplication waits until rollback replication runs and would survive the loss of the primary.
func (b *bed) awaitRollbackReplication() {
	b.t.Helper()
	b.await("rollback replication", func() bool {
		u := b.upgrade()
		return !u.Fragile && u.WayBack != nil && u.WayBack.Follows
	})
}

// TestUpgrade goes there and back under load, with TLS and tokens.
func TestUpgrade(t *testing.T) { //nolint:paralleltest // it takes the whole machine
	b := on15(t, localcluster.Options{Secure: true})
	b.installSampleData(int(size(t, "UNITS", 10_000)))
	b.sql(ordersSQL)
	b.order("first")
	b.loaded(load(t), func(s *simulation.Session) {
		b.changes(s, b.up())
		b.runs(b.to)
		if got := b.sql("SELECT count(*) > 0 FROM pg_stats WHERE tablename = 'assignment'"); got != "t" {
			t.Error("the planner has no statistics")
		}
		b.order("second")
		b.sql("CREATE TABLE later AS SELECT 4711 AS n")
		b.changes(s, back)
		b.runs("15")
	})
	b.order("third")
	b.hasOrders("first", "second", "third")
	if got := b.sql("SELECT n FROM later"); got != "4711" {
		t.Errorf("the table that was made meanwhile has %q", got)
	}
}

// TestUpgrade_toTheEnd has backups, a sink and failovers go with it, and an undoing refused.
func TestUpgrade_toTheEnd(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	b := on15(t, localcluster.Options{})
	b.installSampleData(int(size(t, "UNITS", 10_000)))
	b.sql(ordersSQL)
	b.must(os.WriteFile(filepath.Join(b.Dir(), "keys"), []byte("backup-passphrase = correct horse\n"), 0o600))
	b.expect(true, "backup set -y --test-every=0 --repository "+b.folder("repository"))
	b.xpd("sink", "add", "lake", b.folder("lake"), "--tables", "events")
	b.awaitBackup(15)
	generation := b.sql("SELECT generation FROM stream")
	b.order("first")

	b.loaded(load(t), func(s *simulation.Session) {
		b.changes(s, b.up())
		b.order("second")
		b.awaitBackup(b.upgrade().To)
		b.awaitRollbackReplication()
		b.changes(s, "switchover -y")
		b.order("third")
		b.changes(s, back)
		b.runs("15")
		b.order("fourth")
		b.awaitBackup(15)
		b.restores("15", "first second third fourth")

		b.changes(s, b.up())
		expectApplyErrorReported(b)
		b.sql("SELECT lo_from_bytea(0, 'a picture')")
		b.awaitBackup(b.upgrade().To)
		b.expect(false, "upgrade -y --undo", "rows would be lost", "large objects")
		b.changes(s, "upgrade -y --finish")
		b.runs(b.to)
		b.order("fifth")
	})
	b.hasOrders("first", "second", "third", "fourth", "fifth")
	b.restores(b.to, "first second third fourth fifth")
	b.xpd("sink", "wait", "lake")
	if got := b.sql("SELECT generation FROM stream"); got != generation {
		t.Errorf("the sink has got all rows again: generation %s after %s", got, generation)
	}
	b.expect(false, "upgrade -y --undo", "no old version is available for a rollback")
	b.await("the cleanup of rollback replication", func() bool {
		left, _ := filepath.Glob(filepath.Join(b.Dir(), "*", "pg", "data.*"))
		return len(left) == 0 && b.sql(`SELECT (SELECT count(*) FROM pg_publication) + count(*) FROM pg_replication_slots WHERE slot_type = 'logical'`) == "0"
	})
	for _, args := range []string{"tune checks", "tune queries", "top", "doctor"} {
		if _, all, code := b.try("pgctl", strings.Fields(args)...); code > 2 || strings.Contains(all, "SQLSTATE") {
			t.Errorf("pgctl %s: exit code %d\n%s", args, code, all)
		}
	}
}

// expectApplyErrorReported writes a row that only the old version rejects. pgctl doctor must report that before anybody requests a rollback.
func expectApplyErrorReported(b *bed) {
	b.t.Helper()
	b.awaitRollbackReplication()
	old := func(sql string) {
		sockets := filepath.Join(b.Dir(), string(b.upgrade().Keeper), "pg", "bak")
		if out, err := exec.CommandContext(b.t.Context(), "psql", "-X", "-h", sockets, "-p", "5432", "-U", "xpd_admin", "xpd", "-c", sql).CombinedOutput(); err != nil {
			b.t.Fatalf("%s: %v: %s", sql, err, out)
		}
	}
	old("INSERT INTO orders VALUES (-1, 'here first')")
	b.sql("INSERT INTO orders VALUES (-1, 'again')", "DELETE FROM orders WHERE id = -1")
	b.await("word of it", func() bool {
		_, found, _ := b.try("pgctl", "--json", "doctor")
		return strings.Contains(found, "cannot be applied: duplicate key value")
	})
	old("DELETE FROM orders WHERE id = -1")
	b.awaitRollbackReplication()
}

func (b *bed) xpd(args ...string) {
	b.t.Helper()
	if _, all, code := b.try("xpd", args...); code != 0 {
		b.t.Fatalf("xpd %s: %s", args, all)
	}
}

// awaitBackup waits until the newest is of that version and since the last change of versions, and no job runs.
func (b *bed) awaitBackup(major int) {
	b.t.Helper()
	backups, since := b.client().Backups(), b.upgrade().Since
	b.await(fmt.Sprint("a backup of ", major), func() bool {
		held, _ := backups.List(b.timeoutContext())
		s, err := backups.Status(b.timeoutContext())
		return err == nil && s.Job == nil && len(held) > 0 && slices.ContainsFunc(held[0].Backups, func(backup pgcluster.Backup) bool {
			return backup.Major == major && backup.Ended.After(since)
		})
	})
}

// restores looks for the orders in a copy from the repository.
func (b *bed) restores(major, want string) {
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

// TestUpgrade_killed kills the primary in each phase, of the upgrade and of its undoing: its
// PostgreSQL, or all on its host. The standby that makes the new data is killed, too.
func TestUpgrade_killed(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	b := on15(t, localcluster.Options{})
	b.installSampleData(int(size(t, "UNITS", 10_000)))
	cases := []kill{}
	for _, phases := range []string{"upgrade prepare checkpoint stop convert link promote barrier", "undo copy seal drain link promote barrier"} {
		kind, names, _ := strings.Cut(phases, " ")
		for name := range strings.FieldsSeq(names) {
			k := kill{failover.Kind(kind), failover.Phase(name), "host"}
			cases = append(cases, k)
			stopped := k.kind == failover.KindUpgrade && (name == "convert" || name == "link")
			if k.whom = "postgres"; !stopped {
				cases = append(cases, k)
			}
			if k.whom = "source"; name == "convert" || name == "drain" || name == "link" {
				cases = append(cases, k)
			}
		}
	}
	for _, k := range cases {
		stranded := false
		if !t.Run(fmt.Sprintf("%s/%s/%s", k.kind, k.phase, k.whom), func(t *testing.T) { stranded = k.play(b.in(t)) }) {
			return
		}
		if stranded {
			b.must(b.Stop(b.timeoutContext()))
			b = on15(t, localcluster.Options{})
			b.installSampleData(int(size(t, "UNITS", 10_000)))
		}
	}
	b.loaded(load(t), func(s *simulation.Session) {
		b.reach(s, true)
		b.changes(s, "upgrade -y --finish")
	})
	b.runs(b.to)
}

// in returns b for a test within its own.
func (b *bed) in(t *testing.T) *bed { //nolint:thelper // it checks nothing
	within := *b
	within.t = t
	return &within
}

// reach upgrades or undoes, unless the cluster is there.
func (b *bed) reach(s *simulation.Session, upgraded bool) {
	b.t.Helper()
	switch is := b.upgrade().Stage == failover.StageUpgraded; {
	case upgraded && !is:
		b.changes(s, b.up())
	case is && !upgraded:
		b.changes(s, back)
	}
}

type kill struct {
	kind  failover.Kind
	phase failover.Phase // "copy" is before the first of an undoing
	whom  string
}

// play reports whether rollback replication has broken, which a kill in a new primary's first seconds may cause.
func (k kill) play(b *bed) (stranded bool) {
	b.t.Helper()
	b.loaded(load(b.t), func(s *simulation.Session) {
		if b.reach(s, k.kind == failover.KindUndo); k.kind == failover.KindUndo {
			b.awaitRollbackReplication()
		}
		b.disturb(s, b.t.Name(), func() {
			var err error
			if upgrades := s.Client.Upgrades(); k.kind == failover.KindUndo {
				_, err = upgrades.Undo(b.timeoutContext(), longPause, "")
			} else {
				_, err = upgrades.Begin(b.timeoutContext(), int(size(b.t, "XPD_PG", 0)), longPause, "")
			}
			b.must(err)
			k.strike(b, s)
			b.await("its end", func() bool { return !b.upgrade().Busy() })
		})
	})
	u := b.upgrade()
	b.t.Log(u.Text)
	if u.Stage != failover.StageUpgraded {
		b.runs("15")
		return false
	}
	b.runs(b.to)
	b.await("the status of rollback replication", func() bool {
		way := b.upgrade().WayBack
		stranded = way != nil && way.Broken != ""
		return stranded || way != nil && way.Follows
	})
	if stranded && (k.kind == failover.KindUndo || k.phase != failover.PhasePromote && k.phase != failover.PhaseBarrier) {
		b.t.Errorf("rollback replication has broken: %s", b.upgrade().Text)
	}
	return stranded
}

// strike kills as soon as the phase is seen, or is seen to have been.
func (k kill) strike(b *bed, s *simulation.Session) {
	b.t.Helper()
	ctx := b.timeoutContext()
	var now client.Cluster
	b.must(poll.Until(ctx, 3*time.Millisecond, func(ctx context.Context) (reached bool, err error) {
		seen := now.Op != nil
		if now, err = s.Client.Cluster(ctx); err != nil || now.Op == nil {
			return seen || k.phase == "copy", err
		}
		return k.phase == "copy" || slices.ContainsFunc(now.Op.Steps, func(p failover.PhaseTime) bool { return p.Phase == k.phase }), nil
	}))
	if now.Op == nil && k.phase != "copy" && b.upgrade().Reason != "" {
		b.t.Errorf("it was given up before that phase: %s", b.upgrade().Reason)
	}
	victim, phase := now.Primary, failover.Phase("none")
	if now.Op != nil {
		if victim, phase = now.Op.From, now.Op.Phase; k.whom == "source" {
			victim = now.Op.To
		}
	}
	if k.whom == "postgres" { // of a new primary: as soon as there is one
		b.must(poll.Until(ctx, 3*time.Millisecond, func(context.Context) (bool, error) {
			return b.KillPostgres(victim) == nil || k.phase == failover.PhaseStop, nil
		}))
		s.Say("kill -9 of PostgreSQL on %s in phase %s", victim, phase)
		return
	}
	b.must(b.KillNode(ctx, victim))
	s.Say("kill -9 of all on %s in phase %s", victim, phase)
	b.must(s.Hold(ctx, 4*time.Second))
	s.Repaired()
	b.must(b.StartNode(victim))
}

// TestSpeed measures the pauses, beside what the dry run expects.
func TestSpeed(t *testing.T) { //nolint:paralleltest // see above
	if os.Getenv("XPD_BENCH") != "upgrade" {
		t.Skip("make bench-upgrade runs this test")
	}
	b := on15(t, localcluster.Options{})
	b.importPast(int(size(t, "UNITS", 1_000_000)))
	b.sql("CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, unit uuid, at timestamptz, total bigint, what text)")
	for b.sql(fmt.Sprintf("SELECT pg_database_size('xpd') / 1024.0 ^ 3 < %f", size(t, "GB", 1))) == "t" {
		b.sql("SET synchronous_commit = on", `INSERT INTO orders (unit, at, total, what) SELECT md5((i / 10)::text)::uuid, clock_timestamp(), i % 9999,
			repeat('{"device": "phone", "country": "DE", "page": "/basket"} ', 12) FROM generate_series(1, 60000) i`)
		b.must(b.WaitReady(b.timeoutContext()))
	}
	b.sql("VACUUM ANALYZE", "CHECKPOINT")
	b.must(b.WaitReady(b.timeoutContext()))
	var plan explain.UpgradePlan
	b.must(json.Unmarshal([]byte(b.expect(true, "--json upgrade --dry-run --to "+b.to)), &plan))
	usual := faulttest.Rules{Patience: time.Hour, Hung: longPause} // shoppers give up as ever
	r := b.loaded(usual, func(s *simulation.Session) {
		for range int(size(t, "ROUNDS", 3)) {
			b.changes(s, b.up())
			b.changes(s, back)
		}
	})
	b.runs("15")
	lines := fmt.Sprintf("\n%s, %d requests, %d failed; the dry run expects a pause of %.1f s\n",
		b.sql("SELECT pg_size_pretty(pg_database_size('xpd'))"), r.Requests.Made, r.Requests.Failed, plan.Pause.Seconds())
	for _, d := range r.Disturbances {
		lines += fmt.Sprintf("%-20s writes paused %5.1f s, all nodes back after %5.1f s\n", strings.Split(d.Name, " -y")[0], time.Duration(d.Pause).Seconds(), time.Duration(d.Healed).Seconds())
	}
	t.Log(lines)
}
