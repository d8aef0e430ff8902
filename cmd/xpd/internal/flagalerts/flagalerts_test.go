package flagalerts_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagalerts"
	"github.com/xpd-platform/xpd/internal/flagoutbox"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/notify"
)

func TestTask_sendsEachChangeOnce(t *testing.T) {
	t.Parallel()
	db := pgtest.DB{Pool: pgtest.NewMigrated(t, migrations.Apply)}
	add := func(flag string, kind flagoutbox.Kind) {
		t.Helper()
		err := pgtx.Write(t.Context(), db, func(ctx context.Context, tx pgx.Tx) error {
			return flagoutbox.Add(ctx, tx, flagoutbox.Entry{Flag: flag, Kind: kind, Summary: "about " + flag, At: time.Now()})
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	add("chat", flagoutbox.KindSwitchedOff)
	for i := range 6 {
		add(fmt.Sprint("f", i/2), flagoutbox.KindChanged)
	}
	add("fee", flagoutbox.KindProposed)

	var ledger notify.Ledger
	calls := 0
	task := flagalerts.NewTask(db, func(m notify.Message) bool {
		if calls++; calls == 2 { // The first step fails halfway.
			return false
		}
		ledger = ledger.Add(m, nil)
		return true
	})
	for range 3 {
		if err := task.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, e := range ledger.Entries {
		got = append(got, fmt.Sprintf("%s %s %s: %s", e.Topic(), e.Kind, e.Flag, e.Summary))
	}
	want := []string{"flags flag_switched_off chat: about chat", "flags flag_changed : 6 changes of flags: f0, f1, f2", "flags flag_proposed fee: about fee"}
	if diff := cmp.Diff(want, got); diff != "" || calls != 5 {
		t.Errorf("%d calls, want 5; the messages differ (-want +got):\n%s", calls, diff)
	}
}
