package console_test

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// timedShop is a shop with a clock that the test advances.
type timedShop struct {
	shop

	postgres *report.Reporter // the reporter of a second node, which has no report engine
	passed   *atomic.Int64
}

func newTimedShop(t *testing.T) timedShop {
	t.Helper()
	s, pool := timedShop{passed: new(atomic.Int64)}, pgtest.New(t)
	withClock := func(o *api.Options) { o.Now = s.now }
	node := apitest.Serve(t, pool, withClock, apitest.WithEngine(t))
	s.postgres = apitest.Serve(t, pool, withClock).Reporter
	f := &service{store: node.Store}
	f.Handle("/", node.Routes)
	c, err := client.New([]string{node.URL}, nil)
	testkit.NoError(t, err)
	s.shop = shop{f, newBrowser(t, f), c}
	return s
}

func (s timedShop) now() time.Time {
	return time.Date(2024, 1, 1, 0, 30, 0, 0, time.UTC).Add(time.Duration(s.passed.Load()))
}

func (s timedShop) advanceClock(d time.Duration) { s.passed.Add(int64(d)) }

// score counts the runs of TestKnownEffects by their conclusion.
type score struct{ runs, winners, wrongWinners, wrongSets, analyses int }

// TestKnownEffects runs random experiments with known true effects through the store, the API and the console. The seed determines each
// run (see newTrial). XPD_BENCH=stats uses more seeds.
func TestKnownEffects(t *testing.T) { //nolint:tparallel // the runs share a score
	t.Parallel()
	const perDatabase = 12
	seeds := perDatabase
	if os.Getenv("XPD_BENCH") == "stats" {
		seeds = 12 * perDatabase
	}
	var total score
	for first := 0; first < seeds; first += perDatabase {
		t.Run(fmt.Sprint("from seed ", first), func(t *testing.T) {
			s := newTimedShop(t)
			for seed := first; seed < first+perDatabase && !t.Failed(); seed++ {
				tr := newTrial(seed)
				total.add(tr, tr.simulateRun(t, s))
			}
		})
	}
	limit := 0.05 + 3*math.Sqrt(0.05*0.95/float64(total.runs))
	t.Logf("%d runs with %d analyses: %d name a winner, %d a wrong one (%.1f %%); %d say that a treatment beats the control that does not (%.1f %%)",
		total.runs, total.analyses, total.winners, total.wrongWinners, 100*float64(total.wrongWinners)/float64(total.runs),
		total.wrongSets, 100*float64(total.wrongSets)/float64(total.runs))
	if float64(max(total.wrongWinners, total.wrongSets)) > limit*float64(total.runs) {
		t.Errorf("more than %.1f %% of the runs are wrong", 100*limit)
	}
	if total.winners < total.runs/5 || total.analyses == 0 {
		t.Error("too few runs have a winner or an analysis, so the simulation proves nothing")
	}
}

// add scores a final report. A winner is wrong unless its true rate is above that of every other treatment.
func (s *score) add(tr *trial, r content.Report) {
	s.runs++
	s.analyses += len(r.Analyses)
	if slices.ContainsFunc(r.BeatControl, func(key string) bool { return tr.lifts[key] <= 0 }) {
		s.wrongSets++
	}
	if r.Winner == "" {
		return
	}
	s.winners++
	if slices.ContainsFunc(r.Treatments, func(o content.Treatment) bool {
		return o.Treatment != r.Winner && o.Exposed > 0 && tr.lifts[o.Treatment] >= tr.lifts[r.Winner]
	}) {
		s.wrongWinners++
	}
}

// simulateRun simulates the trial day by day, checks every report, and returns the report after the stop.
func (tr *trial) simulateRun(t *testing.T, s timedShop) content.Report {
	t.Helper()
	tr.startExperiment(t, s)
	for day := range tr.days {
		tr.applyEdits(t, s, day)
		tr.simulateDay(t, s, day)
		r := tr.computeReport(t, s)
		if tr.checkCounts(t, r); day == tr.days/2 {
			tr.checkViews(t, s, r)
		}
		if tr.stopsAtAnswer && r.Answered() {
			break
		}
	}
	s.advanceClock(time.Minute)
	_, err := s.store.MoveExperiment(t.Context(), tr.d.Key, experiment.StateStopped, 0)
	testkit.NoError(t, err)
	tr.stopped = s.now()
	s.advanceClock(3 * 24 * time.Hour)
	tr.sendPurchases(t, s) // Purchases after the stop must not count.
	r := tr.computeReport(t, s)
	tr.checkCounts(t, r)
	tr.checkViews(t, s, r)
	if tr.checksPostgres {
		other, err := s.postgres.ReportWith(t.Context(), tr.d.Key, content.Settings{Afresh: true})
		testkit.NoError(t, err)
		if tr.checkCounts(t, other); other.Engine != content.FromPostgreSQL || other.Answer != r.Answer {
			t.Errorf("%s: %s concludes %q, but the report engine concludes %q", tr, other.Engine, other.Answer, r.Answer)
		}
	}
	return r
}

// computeReport returns a current report from the report engine, even if a slow machine has stored an earlier result.
func (tr *trial) computeReport(t *testing.T, s timedShop) content.Report {
	t.Helper()
	r, err := s.api.ReportWith(t.Context(), tr.d.Key, content.Settings{Afresh: true})
	if testkit.NoError(t, err); r.Engine != content.FromDuckDB {
		t.Fatalf("%s: the report comes from %q, want the report engine", tr, r.Engine)
	}
	return r
}

// checkViews checks that the text report, the console page and the CSV file match the JSON report r.
func (tr *trial) checkViews(t *testing.T, s timedShop, r content.Report) {
	t.Helper()
	var b strings.Builder
	testkit.NoError(t, r.WriteText(&b))
	path, m := "/console/experiments/"+tr.d.Key+"?wait=1", r.Metrics[0]
	text, page, file, scale := normalizeText(b.String()), s.readPageText(path+"&part=1"), s.downloadCSV(t, path+"&download=result.csv"), m.Scale(r.Method)
	checkContains(t, text, r.Answer)
	checkContains(t, page, r.Answer)
	if len(file) != 1+len(m.Results) {
		t.Fatalf("%s: the file is %q", tr, file)
	}
	for i, result := range m.Results {
		cell := func(name string) string { return file[i+1][slices.Index(file[0], name)] }
		value := scale.Value(result.Shown())
		checkContains(t, text, fmt.Sprint(result.Treatment, " ", words.Count(result.Units), " ", value))
		checkContains(t, page, words.Count(result.Converted)+" of "+words.Count(result.Units))
		got := []string{cell("Treatment"), cell("Units"), cell("Converted"), cell("Value")}
		want := []string{result.Treatment, strconv.FormatInt(result.Units, 10), strconv.FormatInt(result.Converted, 10), strings.Trim(strings.ReplaceAll(value, " ", ""), "-")}
		if c := result.Comparison; c != nil && c.Decided() {
			difference, lift, p := c.Shown(r.Method)
			change, verdict := scale.Change(scale.Effect(difference, lift).Estimate.Value), r.Find(m, *c)
			caveat := r.Caveat(m, *c)
			if caveat != "" {
				caveat = " (" + caveat + ")"
			}
			checkContains(t, page, " "+change+" ", verdict.Label()+caveat+" "+formatTablePValue(words.PValue(p.Value)))
			checkContains(t, text, " "+words.PValue(p.Value)+" lift")
			// The CSV file has the verdict's released value, not its label.
			got, want = append(got, cell("Verdict"), cell("p")), append(want, string(verdict)+caveat, strconv.FormatFloat(p.Value, 'g', 4, 64))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the file has %q, want %q", tr, got, want)
		}
	}
	for _, a := range r.AnalysisSummaries() {
		checkContains(t, text, a.Name+": "+words.Count(a.Units)+" units")
		checkContains(t, page, a.Name+" "+words.Count(a.Units))
	}
}
