package report_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// newRunningStoredStory returns a running experiment whose report the monitors have requested, and nobody has viewed.
func newRunningStoredStory(t *testing.T, change func(*experiment.Definition)) *story {
	t.Helper()
	s := newStory(t, change)
	s.Reporter = s.runReporter(t, report.Options{StoreAbove: 1, Now: s.now})
	s.simulateWave(100, 10, 12)
	s.monitor()
	return s
}

func (s *story) monitor() report.Report {
	s.t.Helper()
	return s.await(s.ReportIfReady)
}

func (s *story) await(read func(context.Context, string) (report.Report, error)) (r report.Report) {
	s.t.Helper()
	testkit.Await(s.t, "the report", func() bool {
		var err error
		if r, err = read(s.t.Context(), "button"); !report.IsComputing(err) {
			testkit.NoError(s.t, err)
		}
		return err == nil
	})
	return r
}

// addLiveTraffic stores an event as a request does, without a record in input_change.
func (s *story) addLiveTraffic() {
	s.exec(`INSERT INTO event_intake (id, unit_key, occurred_at, received_at, type) VALUES (gen_random_uuid(), gen_random_uuid(), $1, $1, 'view')`, s.now())
}

// isRefreshedAfter lets the stored result grow older by d, and reports whether the background task then computes it again.
func (s *story) isRefreshedAfter(d time.Duration) (isRefreshed bool) {
	s.t.Helper()
	s.advanceClock(d)
	var before time.Time
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), `
UPDATE report_result SET computed_at = computed_at - $1::interval, viewed_at = viewed_at - $1::interval, refresh_after = '30 seconds' RETURNING computed_at`, d).Scan(&before))
	s.runKeeper()
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), `SELECT computed_at > $1 FROM report_result`, before).Scan(&isRefreshed))
	return isRefreshed
}

func TestStoredReport_onlyAdvancesItsWatermarkWithoutNewData(t *testing.T) {
	t.Parallel()
	s := newRunningStoredStory(t, nil)
	if s.isRefreshedAfter(20 * time.Hour) {
		t.Error("the report was computed again without new data")
	}
	if r := s.readCurrentReport(); !r.Watermark.Equal(s.now()) {
		t.Errorf("without new data, the watermark is %v, want %v", r.Watermark, s.now())
	}
	s.addLiveTraffic()
	if r := s.monitor(); !r.Watermark.Equal(s.now().Add(-20 * time.Hour)) {
		t.Errorf("with new data, the watermark is %v, want the time of the computation", r.Watermark)
	}
}

func TestStoredReport_isRefreshedByNeed(t *testing.T) {
	t.Parallel()
	withWindow := func(d *experiment.Definition) { d.Metrics[0].Window = &experiment.Window{ToHours: 24} }
	withLimit := func(d *experiment.Definition) { d.MaxUnits = 201 }
	for name, tt := range map[string]struct {
		change     func(*experiment.Definition)
		act        func(*story)
		notBy, due time.Duration
	}{
		"live traffic": {nil, (*story).addLiveTraffic, 30 * time.Minute, time.Hour},
		"a viewer": {nil, func(s *story) {
			s.addLiveTraffic()
			s.readCurrentReport()
		}, 0, 30 * time.Second},
		"an enrollment limit": {withLimit, func(s *story) {
			s.exec(`DELETE FROM report_result`)
			s.await(s.GuardrailReport)
			s.addLiveTraffic()
		}, 0, 30 * time.Second},
		"a window": {withWindow, func(*story) {}, 0, time.Hour},
		"an erasure": {nil, func(s *story) {
			testkit.Must(s.ForgetUnit(s.t.Context(), unit("a1-1")))(s.t)
		}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newRunningStoredStory(t, tt.change)
			if tt.act(s); tt.notBy > 0 && s.isRefreshedAfter(tt.notBy) {
				t.Errorf("the report was refreshed after %v", tt.notBy)
			}
			if !s.isRefreshedAfter(tt.due) {
				t.Errorf("the report was not refreshed after %v", tt.due)
			}
		})
	}
}

// Some results change with every second, so their watermark must stay at the time of the computation.
func TestStoredResults_keepTheirWatermarkIfTimeChangesThem(t *testing.T) {
	t.Parallel()
	s := newRunningStoredStory(t, func(d *experiment.Definition) { d.Metrics[0].Window = &experiment.Window{ToHours: 24} })
	ctx, tomorrow := t.Context(), s.now().Add(day)
	readWatermarks := func() []time.Time {
		return []time.Time{
			testkit.Must(s.ReportWith(ctx, "button", report.Settings{DateRange: content.DateRange{To: tomorrow}}))(t).Watermark,
			testkit.Must(s.ReportWith(ctx, "button", report.Settings{AsOf: &tomorrow}))(t).Watermark,
			testkit.Must(s.History(ctx, "button", content.HistoryQuery{}))(t).GeneratedAt,
		}
	}
	before := readWatermarks()
	s.advanceClock(time.Minute)
	if after := readWatermarks(); !slices.EqualFunc(before, after, time.Time.Equal) {
		t.Errorf("the watermarks have moved from %v to %v", before, after)
	}
}
