package pgtx_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

type attemptKey struct{}

// retryingDB runs every write twice, as the pools do after a commit with an unknown outcome.
type retryingDB struct{ pgtest.DB }

func (d retryingDB) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	if err := d.DB.Do(context.WithValue(ctx, attemptKey{}, 1), fn); err != nil {
		return err
	}
	return d.DB.Do(context.WithValue(ctx, attemptKey{}, 2), fn)
}

func TestWrite(t *testing.T) {
	t.Parallel()
	pool := pgtest.New(t)
	if _, err := pool.Exec(t.Context(), `CREATE TABLE attempt (no int, xid xid8)`); err != nil {
		t.Fatal(err)
	}
	for _, want := range []error{errors.New("rolled back"), nil} {
		err := pgtx.Write(t.Context(), retryingDB{pgtest.DB{Pool: pool}}, func(ctx context.Context, tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `INSERT INTO attempt VALUES ($1, pg_current_xact_id())`, ctx.Value(attemptKey{})); err != nil {
				return err
			}
			return want
		})
		if !errors.Is(err, want) {
			t.Fatalf("Write() = %v, want %v", err, want)
		}
	}
	var attempts []int
	err := pool.QueryRow(t.Context(), `SELECT ARRAY(SELECT min(no) FROM attempt GROUP BY xid ORDER BY xid)`).Scan(&attempts)
	if err != nil || !slices.Equal(attempts, []int{1, 2}) {
		t.Errorf("committed attempts = %v, %v, want 1 and 2 in separate transactions", attempts, err)
	}
}

func TestRead(t *testing.T) {
	t.Parallel()
	db := pgtest.DB{Pool: pgtest.New(t)}
	for want, read := range map[string]func(context.Context, pgtx.Reader, pgtx.Func) error{
		"read committed": pgtx.Read, "repeatable read": pgtx.ReadSnapshot,
	} {
		var isolation, readOnly string
		err := read(t.Context(), db, func(ctx context.Context, tx pgx.Tx) error {
			return tx.QueryRow(ctx, `SELECT current_setting('transaction_isolation'), current_setting('transaction_read_only')`).Scan(&isolation, &readOnly)
		})
		if err != nil || isolation != want || readOnly != "on" {
			t.Errorf("isolation = %q, read-only = %q, error = %v, want a read-only %s transaction", isolation, readOnly, err, want)
		}
	}
}
