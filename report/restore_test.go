package report_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/report"
)

func TestReport_namesTheMonthsToRestore(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC)
	f.importExposures(t, "blue", at, "ann")
	f.importEvents(t, purchase("ann", at, 1000, "EUR"))
	must(f.MoveExperiment(ctx, "button", experiment.StateStopped, 0))
	archive := report.Archive{DB: pgtest.DB{Pool: f.pool}, Experiments: f.Store, Now: time.Now}
	must(archive.Prepare(ctx, []string{"2025-06", "2026-01", "2026-03"}))
	must(f.pool.Exec(ctx, `UPDATE moved_month SET events = 1`))
	for _, step := range []struct{ want, restore string }{
		{"the events of 2026-01, 2026-03 are archived", "2026-01"},
		{"the events of 2026-03 are archived", "2026-03"},
	} {
		_, err := f.ReportWith(ctx, "button", report.Settings{Afresh: true})
		if text := fmt.Sprint(err); !strings.Contains(text, step.want) || !strings.Contains(text, "xpd import archived") {
			t.Errorf("got %v, want %q and the command that restores events", err, step.want)
		}
		must(f.pool.Exec(ctx, `UPDATE moved_month SET events = 0 WHERE month = $1`, step.restore))
	}
	must(f.ReportWith(ctx, "button", report.Settings{Afresh: true}))
}
