package columnar

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/engine/enginetest"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/migrations"
)

type harness struct {
	*Copy

	t    *testing.T
	pool *pgxpool.Pool
	stop func()
}

// newHarness prepares a copy with tiny steps, and a database with some rows. The test must call startCopy.
func newHarness(t *testing.T) *harness {
	t.Helper()
	h := &harness{t: t, pool: pgtest.NewMigrated(t, migrations.Apply)}
	h.Copy = New(Options{
		DB: pgtest.DB{Pool: h.pool}, Node: "n1", Program: enginetest.Program(t), Dir: filepath.Join(t.TempDir(), "it's a dir"),
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), StepRows: 60, Interval: 20 * time.Millisecond,
	})
	h.exec(insertEventsSQL(0, 500))
	return h
}

func (h *harness) startCopy() { h.startCopyIn(h.t.Context()) }

func (h *harness) startCopyIn(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { h.Run(ctx) })
	h.stop = func() {
		cancel()
		running.Wait()
	}
	h.t.Cleanup(h.stop)
}

func (h *harness) exec(sql string) {
	h.t.Helper()
	_, err := h.pool.Exec(h.t.Context(), sql)
	testkit.NoError(h.t, err)
}

func (h *harness) await(what string, isDone func() bool) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), 3*time.Minute)
	defer cancel()
	if poll.Until(ctx, 10*time.Millisecond, func(context.Context) (bool, error) { return isDone(), nil }) != nil {
		h.t.Fatalf("timed out waiting until %s; the status is %+v", what, h.Status())
	}
}

func insertEventsSQL(first, count int) string {
	return fmt.Sprintf(`
INSERT INTO event_intake (id, unit_key, occurred_at, received_at, type, order_id, items_total)
SELECT md5(i::text)::uuid, md5((i %% 50)::text)::uuid, now(), now(), 'purchase', i, i FROM generate_series(%d, %d) i
WHERE NOT EXISTS (SELECT FROM event WHERE id = md5(i::text)::uuid)`, first, first+count-1)
}

// checkEqual waits until the copy can be read, and compares its rows with PostgreSQL's in the same snapshot.
func (h *harness) checkEqual() {
	h.t.Helper()
	const sql = `
SELECT concat_ws(' ', id, unit_key, order_id, items_total) FROM event UNION ALL SELECT concat_ws(' ', unit_key, run_id, treatment) FROM assignment
UNION ALL SELECT unit_key::text FROM unit_attribute`
	var want, got []string
	ctx := h.t.Context()
	snapshot := func(use func(pgx.Tx) error) error {
		return pgtx.ReadSnapshot(ctx, h.o.DB, func(ctx context.Context, tx pgx.Tx) error {
			return errors.Join(tx.QueryRow(ctx, `SELECT ARRAY(`+sql+`)`).Scan(&want), use(tx))
		})
	}
	h.await("the copy can be read", func() bool {
		return h.Read(ctx, snapshot, func() bool { return true }, func(s *engine.Session) error {
			// The session must not see a step that commits after its start.
			if _, err := h.pool.Exec(ctx, `INSERT INTO assignment VALUES (gen_random_uuid(), now(), 1, 99, 0)`); err != nil {
				return err
			}
			if f := h.follower.Load(); f != nil {
				_, _ = f.step(ctx) // The engine may have been killed, and the query then fails too.
			}
			result, err := s.Query(ctx, sql)
			for _, row := range result.Rows {
				got = append(got, fmt.Sprint(row[0]))
			}
			return err
		}) == nil
	})
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		h.t.Fatalf("rows (-PostgreSQL +copy):\n%s", diff)
	}
}

func (h *harness) checkBuilds(want int64) {
	h.t.Helper()
	if got := h.status.builds.Load(); got != want {
		h.t.Errorf("the copy was built %d times, want %d", got, want)
	}
}

func randomChangeSQL(random *rand.Rand) string {
	first, count := random.IntN(600), 1+random.IntN(80)
	some := fmt.Sprintf(`(SELECT md5(i::text)::uuid AS key FROM generate_series(%d, %d) i)`, first, first+count)
	return []string{
		insertEventsSQL(first, count),
		`DELETE FROM event WHERE id IN ` + some,
		`DELETE FROM event WHERE id IN ` + some + `;` + insertEventsSQL(first, count),
		`UPDATE event SET items_total = items_total + 1 WHERE id IN ` + some,
		`INSERT INTO assignment SELECT key, now(), 1, run, 0 FROM ` + some + ` keys, generate_series(1, 2) run ON CONFLICT DO NOTHING`,
		`UPDATE assignment SET unit_key = gen_random_uuid() WHERE run_id = 1 AND unit_key IN ` + some,
		`INSERT INTO unit_attribute SELECT key, clock_timestamp(), '{}' FROM ` + some + ` keys`,
		`BEGIN; SAVEPOINT s; DELETE FROM unit_attribute; ROLLBACK TO s;` + insertEventsSQL(first, count) + `; COMMIT`,
	}[random.IntN(8)]
}

// The copy equals PostgreSQL after any mix of changes, late commits, pruning and kills of the engine, from the first build on.
func TestCopy_equalsPostgreSQL(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			h, random, ctx := newHarness(t), rand.New(rand.NewPCG(seed, 0)), t.Context()
			late, err := pgx.ConnectConfig(ctx, h.pool.Config().ConnConfig)
			testkit.NoError(h.t, err)
			defer late.Close(ctx)
			h.startCopy()
			for round := range 8 {
				_, err := late.Exec(ctx, `BEGIN;`+insertEventsSQL(1000*(round+1), 1+random.IntN(100)))
				testkit.NoError(h.t, err)
				for range 12 {
					h.exec(randomChangeSQL(random))
					testkit.NoError(h.t, Prune(ctx, h.o.DB))
				}
				if round%2 == 1 {
					h.stop() // Stopping kills the engine, often within a step.
					h.startCopy()
				}
				h.checkEqual()
				_, err = late.Exec(ctx, `COMMIT`)
				if testkit.NoError(h.t, err); round == 4 {
					h.exec(`SELECT start_event_partition('event_next')`)
				}
			}
			h.checkEqual()
			h.checkBuilds(1)
		})
	}
}

func TestCopy_rebuildsItself(t *testing.T) {
	t.Parallel()
	const unloggedChange = `SET LOCAL session_replication_role = replica; DELETE FROM event WHERE items_total < 100;`
	overwrite := func(offset int) func(*harness) {
		return func(h *harness) {
			data, err := os.ReadFile(h.o.file())
			testkit.NoError(h.t, err)
			copy(data[offset:], bytes.Repeat([]byte("x"), len(data)))
			testkit.NoError(h.t, os.WriteFile(h.o.file(), data, 0o600))
		}
	}
	for name, damage := range map[string]func(*harness){
		"an earlier state was restored":     func(h *harness) { h.exec(unloggedChange + `UPDATE columnar_copy SET step = step - 2`) },
		"the data came from another system": func(h *harness) { h.exec(unloggedChange + `UPDATE columnar_copy SET system = 'other'`) },
		"a table was truncated":             func(h *harness) { h.exec(`TRUNCATE event`) },
		"the node was down for a day": func(h *harness) {
			h.exec(`DELETE FROM event WHERE items_total < 100; UPDATE columnar_copy SET seen_at = now() - interval '25 hours'`)
			testkit.NoError(h.t, Prune(h.t.Context(), h.o.DB))
		},
		"the header is damaged":  overwrite(0),
		"the blocks are damaged": overwrite(3 * 4096),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.startCopy()
			h.checkEqual()
			s, err := h.follower.Load().process.Connect(t.Context())
			testkit.NoError(h.t, err)
			testkit.NoError(h.t, s.Exec(t.Context(), `FORCE CHECKPOINT`))
			s.Close()
			h.stop()
			damage(h)
			h.startCopy()
			h.checkEqual()
			h.checkBuilds(2)
		})
	}
}

func TestCopy_followsDDL(t *testing.T) {
	t.Parallel()
	const deleteSome = `DELETE FROM event WHERE items_total < 100;`
	for name, sql := range map[string]string{
		"a partition is dropped":  `DROP TABLE event_old`,
		"a partition is detached": `ALTER TABLE event_old NO INHERIT event`,
		"a table is attached": `
			CREATE TABLE event_own (LIKE event INCLUDING ALL); INSERT INTO event_own SELECT * FROM event_old; UPDATE event_own SET id = gen_random_uuid();
			COMMIT; BEGIN; ALTER TABLE event_own INHERIT event; SELECT create_log_triggers('event_own', 'e', 'id')`,
		"a column is rewritten":      `ALTER TABLE assignment ALTER treatment TYPE smallint USING treatment + 1`,
		"the triggers were disabled": `ALTER TABLE event DISABLE TRIGGER USER;` + deleteSome + `ALTER TABLE event ENABLE TRIGGER USER`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newPartitionedHarness(t)
			h.exec(`BEGIN;` + sql + `; COMMIT`)
			h.checkEqual()
			h.checkBuilds(2)
		})
	}
}

// newPartitionedHarness returns a running copy of a database with the closed partition event_old.
func newPartitionedHarness(t *testing.T) *harness {
	t.Helper()
	h := newHarness(t)
	h.startCopy()
	h.checkEqual()
	h.exec(`SELECT start_event_partition('event_old');` + insertEventsSQL(500, 50))
	h.exec(`SELECT start_event_partition('event_new')`)
	h.checkEqual()
	return h
}

func TestCopy_survivesMaintenance(t *testing.T) {
	t.Parallel()
	h := newPartitionedHarness(t)
	for _, sql := range []string{`VACUUM (FULL, FREEZE, ANALYZE) event, pg_attribute, pg_trigger`, `ALTER TABLE event ADD note text`, `DELETE FROM event_old`} {
		h.exec(sql)
	}
	testkit.NoError(h.t, pgtx.Write(t.Context(), h.o.DB, func(ctx context.Context, tx pgx.Tx) error {
		err := NoteEmptyPartition(ctx, tx, "event_old")
		_, dropErr := tx.Exec(ctx, `DROP TABLE event_old`)
		return errors.Join(err, dropErr)
	}))
	for range 3 {
		h.checkEqual()
		testkit.NoError(h.t, Prune(t.Context(), h.o.DB))
	}
	h.checkBuilds(1)
}

func TestCopy_stopsServingWithoutItsTriggers(t *testing.T) {
	t.Parallel()
	h := newPartitionedHarness(t)
	h.exec(`ALTER TABLE event_old DISABLE TRIGGER log_delete`)
	h.await("a problem names the table", func() bool {
		return strings.Contains(fmt.Sprint(h.Status().Problem), "event_old are missing or disabled")
	})
	h.exec(`DELETE FROM event_old; ALTER TABLE event_old ENABLE TRIGGER log_delete`)
	h.checkEqual()
}

func TestCopy_removesErasedRowsFromItsFiles(t *testing.T) {
	t.Parallel()
	const secret = "the-order-of-an-erased-user"
	h := newHarness(t)
	h.o.RewriteDelay = time.Millisecond
	h.exec(`UPDATE event SET order_id = '` + secret + `' WHERE items_total = 7`)
	filesHaveSecret := func() bool {
		entries, err := os.ReadDir(h.o.Dir)
		testkit.NoError(h.t, err)
		return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
			data, _ := os.ReadFile(filepath.Join(h.o.Dir, e.Name())) // The file may have been renamed.
			return bytes.Contains(data, []byte(secret))
		})
	}
	h.startCopy()
	h.checkEqual()
	if h.stop(); !filesHaveSecret() {
		t.Fatal("the search does not find the order before the erasure")
	}
	h.exec(`UPDATE event SET order_id = 'erased' WHERE items_total = 7`)
	h.startCopy()
	h.await("the order is in no file", func() bool { return !filesHaveSecret() })
	h.checkEqual()
	h.checkBuilds(1)
}

func TestCopy_reportsFailures(t *testing.T) {
	t.Parallel()
	for want, tt := range map[string]struct {
		configure func(*Options)
		signal    syscall.Signal
	}{
		"signal: killed":  {func(*Options) {}, syscall.SIGKILL},
		"did not respond": {func(o *Options) { o.HangTimeout = 3 * time.Second }, syscall.SIGSTOP},
		"disk budget":     {func(o *Options) { o.DiskBytes = 1000 }, 0},
		"not installed":   {func(o *Options) { o.Program += "-missing" }, 0},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			tt.configure(&h.o)
			if h.startCopy(); tt.signal != 0 {
				h.checkEqual()
				testkit.NoError(h.t, syscall.Kill(h.follower.Load().process.PID(), tt.signal))
			}
			h.await("a finding names the cause", func() bool { return strings.Contains(fmt.Sprint(h.Findings()), want) })
			if tt.signal == 0 {
				h.await("reports stop waiting for the copy", func() bool { return h.Status().Problem != nil })
				return
			}
			h.checkEqual()
			h.checkBuilds(1)
		})
	}
}

func TestCopy_doesNotCountRebuildsAsCrashes(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startCopy()
	h.checkEqual()
	for builds := int64(2); builds <= 5; builds++ {
		h.exec(`DELETE FROM columnar_copy`)
		h.await("the copy is rebuilt", func() bool { return h.status.builds.Load() == builds })
		h.checkEqual()
	}
	testkit.NoError(h.t, syscall.Kill(h.follower.Load().process.PID(), syscall.SIGKILL)) // A fifth crash would delete the copy.
	h.await("the engine is restarted", func() bool { return h.status.restarts.Load() == 1 })
	h.checkEqual()
	h.checkBuilds(5)
}

// blockableDB makes writes wait until their context ends, as a cluster without a synchronous standby does.
type blockableDB struct {
	pgtest.DB

	isBlocked atomic.Bool
}

func (d *blockableDB) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	if d.isBlocked.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return d.DB.Do(ctx, fn)
}

func TestCopy_stopsServingWhileWritesAreBlocked(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	db := &blockableDB{DB: pgtest.DB{Pool: h.pool}}
	h.o.DB, h.o.CommitTimeout = db, 2*time.Second
	h.startCopy()
	h.checkEqual()
	db.isBlocked.Store(true)
	h.exec(insertEventsSQL(500, 1))
	h.await("reports stop waiting for the copy", func() bool { return h.Status().Problem != nil })
	if problem := h.Status().Problem; !errors.Is(problem, errWritesBlocked) {
		t.Errorf("the first problem is %q, want %q", problem, errWritesBlocked)
	}
	db.isBlocked.Store(false)
	h.checkEqual()
	h.checkBuilds(1)
}

func TestEngine_accessesOnlyItsDirectory(t *testing.T) {
	t.Parallel()
	h, outside := newHarness(t), filepath.Join(t.TempDir(), "outside.txt")
	testkit.NoError(h.t, os.WriteFile(outside, []byte("text"), 0o600))
	h.startCopy()
	h.checkEqual()
	s, err := h.follower.Load().process.Connect(t.Context())
	testkit.NoError(h.t, err)
	defer s.Close()
	for sql, want := range map[string]string{
		`SELECT content FROM read_text(` + engine.Quote(outside) + `)`: "Permission Error",
		`SET autoinstall_known_extensions = true`:                      "locked",
	} {
		if err := s.Exec(t.Context(), sql); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s returned %v, want %q", sql, err, want)
		}
	}
}
