package report_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/rowid"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// loadRows loads a file without event IDs, and returns the notes.
func (s *story) loadRows(rows ...experiment.Event) (notes string) {
	s.t.Helper()
	for i, e := range rows {
		rows[i].ID = experiment.EventID(uuid.NewSHA1(uuid.Nil, fmt.Append(nil, e.Unit, e.Order, *e.ItemsTotal, e.OccurredAt.Unix(), e.ChangedAt.Unix())))
	}
	testkit.NoError(s.t, s.Feeding().StoreFileEvents(s.t.Context(), pgstore.EventFile{IDs: experiment.IDsFromContent}, rows,
		func(_ context.Context, _ pgx.Tx, store func() (experiment.ImportResult, error)) error {
			result, err := store()
			notes = strings.Join(result.Remarks, "\n")
			return err
		}))
	return notes
}

func TestImport_notesRowsThatReturnWithAnotherTime(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	at := dayOf2025(time.January, 10).Add(10*time.Hour + time.Second)
	version := func(placed, changed time.Duration) experiment.Event {
		return changedAt(newOrder("ann", "7", at.Add(placed), 100), at.Add(changed))
	}
	refund := func(after time.Duration, total int64) experiment.Event {
		return newOrder("ann", "7", at.Add(after), total)
	}
	for i, step := range []struct {
		row  experiment.Event
		want string
	}{
		{version(0, time.Hour), ""},
		{version(0, 0), ""},
		{version(-time.Hour, -time.Hour), "keeps the time of placing of its last version"},
		{refund(24*time.Hour, -10), ""},
		{refund(24*time.Hour, -10), ""},
		{refund(48*time.Hour, -20), ""},
		{refund(23*time.Hour, -10), "both refunds are subtracted"},
	} {
		s.advanceClock(time.Minute)
		if got := s.loadRows(step.row); !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("load %d has the notes %q, want %q", i, got, step.want)
		}
	}
}

func TestImport_versionWithoutDiscountsKeepsThem(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.Metrics = salesMetrics() })
	user, at := s.exposeNewUnits("a", 1)[0], s.now()
	for i, step := range []struct {
		total     int64
		discounts *int64
		sales     float64
		note      string
	}{{100, new(int64(10)), 90, ""}, {100, nil, 90, "keeps its stored discounts"}, {80, nil, 80, "loses the discounts"}, {100, new(int64(0)), 100, ""}, {100, nil, 100, ""}} {
		s.advanceClock(time.Hour)
		version := changedAt(newOrder(user, "7", at, step.total), s.now())
		version.Discounts = step.discounts
		notes := s.loadRows(version)
		s.advanceClock(time.Hour)
		if got := s.readCurrentReport().Metrics[0].Results[0].Value.Value; got != step.sales || !strings.Contains(notes, step.note) {
			t.Errorf("after version %d, the sales are %v with the notes %q, want %v with %q", i, got, notes, step.sales, step.note)
		}
	}
}

func TestImport_notesRowsThatReturnWithOtherAmounts(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	load := func(at time.Time, total int64) string {
		s.advanceClock(time.Hour)
		e := purchase("ann", cmp.Or(at, s.now()), total, "EUR")
		part := experiment.ImportPart{Import: uuid.New(), No: 1, Last: true, IDs: experiment.IDsFromContent, DefaultTime: s.now()}
		e.ID = experiment.EventID(rowid.Row{UnitType: "user", Unit: "ann", Type: e.Type, OccurredAt: at, ItemsTotal: e.ItemsTotal, Currency: e.Currency}.ID())
		return strings.Join(testkit.Must(s.LoadEvents(t.Context(), part, []experiment.Event{e}))(t).Remarks, "\n")
	}
	at := dayOf2025(time.January, 10)
	for i, step := range []struct {
		at    time.Time
		total int64
		want  string
	}{
		{at, 100, ""},
		{at, 100, ""},
		{at.Add(time.Second), 200, ""},
		{at, 10000, "but other amounts or another value"},
		{at, 10000, ""},
		{time.Time{}, 10, ""},
		{time.Time{}, 35, "earlier file without times"},
	} {
		if got := load(step.at, step.total); !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("load %d has the notes %q, want %q", i, got, step.want)
		}
	}
}
