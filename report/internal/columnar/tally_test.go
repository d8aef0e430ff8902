package columnar

import (
	"math/rand/v2"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func (h *harness) countChanges() (n int64) {
	h.t.Helper()
	testkit.NoError(h.t, h.pool.QueryRow(h.t.Context(), `SELECT count_changes()`).Scan(&n))
	return n
}

// The count of changes equals the number of committed rows, whatever the order of the commits and whenever the log is pruned.
func TestCountChanges_equalsTheCommittedRows(t *testing.T) {
	t.Parallel()
	h, random, ctx := newHarness(t), rand.New(rand.NewPCG(1, 0)), t.Context()
	testkit.Must(register(ctx, h.o.DB, "n1"))(t)
	want := h.countChanges()
	var open pgx.Tx
	for step := range 150 {
		switch rows := 1 + random.IntN(5); random.IntN(4) {
		case 0:
			h.exec(insertEventsSQL(1000+10*step, rows))
			want += int64(rows)
		case 1:
			h.exec(`UPDATE columnar_copy SET needed_xid = pg_snapshot_xmin(pg_current_snapshot())`)
			testkit.NoError(t, Prune(ctx, h.o.DB))
		case 2:
			if open == nil {
				open = testkit.Must(h.pool.Begin(ctx))(t)
				testkit.Must(open.Exec(ctx, `INSERT INTO assignment SELECT gen_random_uuid(), now(), 1, 1, 0 FROM generate_series(1, 7)`))(t)
			}
		default:
			if open != nil {
				testkit.NoError(t, open.Commit(ctx))
				open, want = nil, want+7
			}
		}
		if got := h.countChanges(); got != want {
			t.Errorf("after step %d, the count is %d, want %d", step, got, want)
			break
		}
	}
	if open != nil {
		testkit.NoError(t, open.Rollback(ctx))
	}
}

// A stored result with the earlier count would claim to be current, although the new copy may have other rows.
func TestCountChanges_growsWithANewCopy(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for range 2 {
		before := h.countChanges()
		testkit.Must(register(t.Context(), h.o.DB, "n1"))(t)
		if after := h.countChanges(); after <= before {
			t.Errorf("a new copy changes the count from %d to %d", before, after)
		}
	}
}

// A stored result must not count as unchanged while changes can bypass the log.
func TestChangesSQL_differsWhileATriggerIsDisabled(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for statement, isCounted := range map[string]bool{`ALTER TABLE event DISABLE TRIGGER USER`: false, `ALTER TABLE event ENABLE TRIGGER USER`: true} {
		h.exec(statement)
		var changes int64
		testkit.NoError(t, h.pool.QueryRow(t.Context(), `SELECT `+inputs.ChangesSQL).Scan(&changes))
		if (changes == h.countChanges()) != isCounted {
			t.Errorf("after %s, the number is %d, and the log has %d changes", statement, changes, h.countChanges())
		}
	}
}

// After a major upgrade, the stored snapshot can cover the transactions of the next years.
func TestCountChanges_followsALogicalCopy(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	testkit.NoError(t, Prune(t.Context(), h.o.DB))
	h.exec(`UPDATE change_tally SET system = 'other', seen = '4000000000:4000000000:'`)
	for i := range 2 {
		before := h.countChanges()
		h.exec(insertEventsSQL(1000+i, 1))
		if after := h.countChanges(); after != before+1 {
			t.Errorf("an event changes the count from %d to %d", before, after)
		}
		testkit.NoError(t, Prune(t.Context(), h.o.DB))
	}
}
