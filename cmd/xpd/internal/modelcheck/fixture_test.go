package modelcheck

import (
	"encoding/json"
	"log/slog"
	"maps"
	"math"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/months"
)

const experimentKey = "checkout"

// The engines that compute reports.
const (
	postgreSQL = "postgresql"
	duckDB     = "duckdb"
)

// fixture is one node on a dedicated server, which also has the shop's database.
type fixture struct {
	t         *testing.T
	db        pgtest.DB
	clock     clock
	logger    *slog.Logger
	node      apitest.Server
	client    *client.Client
	reporters map[string]*report.Reporter // by engine
	shop      *shop
	dir       string
	files     int            // the number of imported files
	archive   [][]months.Row // the files of the event archive, oldest first

	adjusted map[string]int // the number of adjusted comparisons that were compared with the model, by metric
}

func startFixture(t *testing.T, engines ...string) *fixture {
	t.Helper()
	cluster := pgtest.NewCluster(t, 1)
	f := &fixture{t: t, dir: t.TempDir(), adjusted: map[string]int{}, logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))}
	f.clock.set(opening, time.Microsecond)
	f.db = pgtest.DB{Pool: f.connect(cluster.DSN(0))}
	f.node = apitest.Serve(t, f.db.Pool, func(o *api.Options) {
		if slices.Contains(engines, duckDB) {
			apitest.WithEngine(t)(o)
		}
		o.Now, o.Logger, o.Timeout, o.ReportTimeout, o.StoreReportsAbove = f.clock.read, f.logger, time.Minute, time.Hour, math.MaxInt64
	})
	postgres, err := report.New(report.Options{
		DB: f.db, Experiments: f.node.Store, Past: f.node.Store, Now: f.clock.read, Timeout: time.Hour, StoreAbove: math.MaxInt64,
	})
	testkit.NoError(f.t, err)
	f.reporters = map[string]*report.Reporter{postgreSQL: postgres, duckDB: f.node.Reporter}
	maps.DeleteFunc(f.reporters, func(engine string, _ *report.Reporter) bool { return !slices.Contains(engines, engine) })
	f.client, err = client.NewWith([]string{f.node.URL}, client.Options{Strict: true, HedgeAfter: -1})
	testkit.NoError(f.t, err)
	f.shop = f.openShop(cluster)
	return f
}

func (f *fixture) connect(dsn string) *pgxpool.Pool {
	pool, err := pgxpool.New(f.t.Context(), dsn)
	testkit.NoError(f.t, err)
	f.t.Cleanup(pool.Close)
	return pool
}

// convert copies a value to another type with the same JSON form.
func convert[T any](t *testing.T, value any) (converted T) {
	t.Helper()
	text, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(text, &converted)
	}
	if err != nil {
		t.Fatal(err)
	}
	return converted
}

// play delivers the stories of all groups, and returns the differences between xpd's reports and the model. It stops at the first
// report in which a difference points to one group.
func (f *fixture) play(groups []group, checks []check) (found []mismatch) {
	rounds := make([]map[channel][]message, lastRound+1)
	for round := range rounds {
		rounds[round] = make(map[channel][]message)
	}
	for _, g := range groups {
		for _, s := range g.senders {
			for _, m := range s.messages {
				rounds[m.round][m.via] = append(rounds[m.round][m.via], m)
			}
		}
	}
	stories, checked := assignStories(groups), subject{key: experimentKey, metricsJSON: basicMetricsJSON, groups: groups}
	if isThorough() {
		checked.metricsJSON = allMetricsJSON
	}
	for _, s := range stories {
		checked.stories = append(checked.stories, s.Story)
	}
	for round, messages := range rounds {
		f.clock.set(endOfRound(round), time.Microsecond)
		f.expose(stories, round)
		f.deliver(messages)
		f.changeIdentities(stories, round)
		f.clock.set(endOfRound(round).Add(operatorDelay), 0)
		f.operate(checked, round)
		f.clock.set(endOfRound(round).Add(2*operatorDelay), time.Microsecond)
		for _, c := range checks {
			if c.round == round {
				found = append(found, f.compareAndLocate(c, f.addMetrics(c, &checked))...)
			}
			if slices.ContainsFunc(found, mismatch.isLocal) {
				return found
			}
		}
	}
	return found
}

// compareAndLocate looks for the cause of a shared difference in the same data, because a replay may not show the difference again.
func (f *fixture) compareAndLocate(c check, s subject) []mismatch {
	found := f.compare(c, s)
	if len(found) == 0 || c.isFinal() || slices.ContainsFunc(found, mismatch.isLocal) {
		return found
	}
	return append(f.compare(c.withHistory(), s), found...)
}

// addMetrics gives the experiment all metrics before the last of the default checks, and returns the subject.
func (f *fixture) addMetrics(c check, s *subject) subject {
	if c.name == checks[len(checks)-1].name && s.metricsJSON != allMetricsJSON {
		s.metricsJSON = allMetricsJSON
		e := testkit.Must(f.client.Experiment(f.t.Context(), s.key))(f.t)
		e.Metrics = convert[[]experiment.Metric](f.t, json.RawMessage(s.metricsJSON))
		testkit.Must(f.client.ReviseExperiment(f.t.Context(), e.Definition, e.Version))(f.t)
	}
	return *s
}

// expose imports the assignments, because the test must choose each user's treatment.
func (f *fixture) expose(stories []assignedStory, round int) {
	batch := client.AssignmentImport{Experiment: experimentKey, UnitType: unitType, Exposed: true}
	for _, s := range stories {
		for _, e := range s.Exposures {
			if roundOf(e.At) == round {
				batch.Rows = append(batch.Rows, client.ImportedAssignment{Unit: s.qualify(e.User), Treatment: e.Treatment, AssignedAt: e.At})
			}
		}
	}
	if len(batch.Rows) > 0 {
		result, err := f.client.ImportAssignments(f.t.Context(), batch)
		if testkit.NoError(f.t, err); len(result.Rejected) > 0 {
			f.t.Fatalf("xpd rejected assignments: %+v", result.Rejected)
		}
	}
}

func (f *fixture) changeIdentities(stories []assignedStory, round int) {
	for _, s := range stories {
		for _, in := range s.SignIns {
			if roundOf(in.At) == round {
				testkit.NoError(f.t, f.client.Alias(f.t.Context(), client.Unit{Type: unitType, ID: s.qualify(in.Anonymous)}, client.Unit{Type: unitType, ID: s.qualify(in.Account)}))
			}
		}
	}
	erasedAt := endOfRound(round).Add(erasureDelay)
	f.clock.set(erasedAt, time.Microsecond)
	for _, s := range stories {
		for _, e := range s.Erasures {
			if e.At.Equal(erasedAt) {
				_, err := f.node.Store.ForgetUnit(f.t.Context(), experiment.Unit{Type: unitType, ID: s.qualify(e.User)})
				testkit.NoError(f.t, err)
			}
		}
	}
}

// operate does what the timeline gives the operator to do after a round.
func (f *fixture) operate(s subject, round int) {
	switch round {
	case earlyArchiveRound, earlyArchiveRound + 1:
		f.archiveBefore("2026-02")
	case startRound:
		f.startExperiment(s)
	case stopRound:
		_, err := f.client.StopExperiment(f.t.Context(), experimentKey, experiment.Outcome{}, 0)
		testkit.NoError(f.t, err)
	case lateArchiveRound, lateArchiveRound + 1:
		f.archiveBefore("2026-03")
	case earlyArchiveRound + archivedRounds, lateArchiveRound + archivedRounds:
		f.restoreArchive()
	}
}

func (f *fixture) startExperiment(s subject) {
	ctx := f.t.Context()
	d := client.Definition{Key: experimentKey, Layer: "shop", Slots: []experiment.SlotRange{}, Metrics: convert[[]experiment.Metric](f.t, json.RawMessage(s.metricsJSON))}
	for i, g := range s.groups {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: g.treatment, Control: i == 0, Weight: 1})
	}
	d.Treatments = append(d.Treatments, experiment.Treatment{Key: spareTreatment, Weight: 1})
	_, err := f.client.CreateLayer(ctx, d.Layer, unitType)
	testkit.NoError(f.t, err)
	_, err = f.client.CreateExperiment(ctx, d)
	testkit.NoError(f.t, err)
	_, err = f.client.MoveExperiment(ctx, experimentKey, client.Start, 0)
	testkit.NoError(f.t, err)
}

// archiveBefore takes the steps of xpd archive.
func (f *fixture) archiveBefore(month string) {
	ctx, service := f.t.Context(), f.client.OldEvents()
	plan, err := service.Plan(ctx, month)
	testkit.NoError(f.t, err)
	var names []string
	var file []months.Row
	parts := map[int][]months.Month{}
	for part := range plan.Parts {
		found, err := service.Sums(ctx, month, part)
		testkit.NoError(f.t, err)
		for _, m := range found.Months {
			rows, err := service.Events(ctx, []string{m.Month}, part)
			testkit.NoError(f.t, err)
			names, file, parts[part] = append(names, m.Month), append(file, rows.Rows...), found.Months
		}
	}
	for left := len(names); left > 0; {
		prepared, err := service.Prepare(ctx, slices.Compact(slices.Sorted(slices.Values(names))))
		testkit.NoError(f.t, err)
		left = prepared.Left
	}
	for part, tallies := range parts {
		_, err := service.Remove(ctx, part, tallies)
		testkit.NoError(f.t, err)
	}
	f.archive = append(f.archive, file)
}

// oddSeed matches the result of sender.qualify.
var oddSeed = regexp.MustCompile(`[13579]:`)

// restoreArchive restores the files in their order. Stories with an odd seed get the last file first, and then again.
func (f *fixture) restoreArchive() {
	early := slices.DeleteFunc(slices.Clone(f.archive[len(f.archive)-1]), func(r months.Row) bool {
		_, id := r.Unit()
		return !oddSeed.MatchString(id)
	})
	for _, file := range append([][]months.Row{early}, f.archive...) {
		for rows := range slices.Chunk(file, 1000) {
			_, err := f.client.OldEvents().Restore(f.t.Context(), rows)
			testkit.NoError(f.t, err)
		}
	}
	f.archive = nil
}
