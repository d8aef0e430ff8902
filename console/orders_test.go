package console_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// shop is a console backed by a real service, without stubbed responses.
type shop struct {
	*service
	*browser

	api *client.Client
}

func newShop(t *testing.T) shop {
	t.Helper()
	return newShopOn(t, apitest.NewDB(t))
}

func newShopOn(t *testing.T, pool *pgxpool.Pool, configure ...func(*api.Options)) shop {
	t.Helper()
	node := apitest.Serve(t, pool, configure...)
	f := &service{store: node.Store}
	f.Handle("/", node.Routes)
	api, err := client.New([]string{node.URL}, nil)
	testkit.NoError(t, err)
	return shop{f, newBrowser(t, f), api}
}

// startInOwnLayer starts an experiment in a layer of its own, with the treatments old and new.
func (s shop) startInOwnLayer(t *testing.T, key string, metrics ...experiment.Metric) experiment.Definition {
	t.Helper()
	_, err := s.store.CreateLayer(t.Context(), experiment.Layer{Key: key, UnitType: "user"})
	testkit.NoError(t, err)
	d := experiment.Definition{
		Key: key, Layer: key, Metrics: metrics,
		Treatments: []experiment.Treatment{{Key: "old", Control: true, Weight: 1}, {Key: "new", Weight: 1}},
	}
	s.startExperiment(t, d)
	return d
}

// importExposures assigns users to a treatment and exposes them at the given time.
func (s shop) importExposures(t *testing.T, key, treatment string, at time.Time, ids ...string) {
	t.Helper()
	in := experiment.AssignmentImport{Experiment: key, UnitType: "user", Exposed: true}
	for _, id := range ids {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: user(id), Treatment: treatment, At: at})
	}
	_, err := s.store.ImportAssignments(t.Context(), in)
	testkit.NoError(t, err)
}

func user(id string) experiment.Unit { return experiment.Unit{Type: "user", ID: id} }

func newPurchase(id, order string, at time.Time, total int64, currency string) experiment.Event {
	return experiment.Event{
		ID: experiment.EventID(uuid.New()), Unit: user(id), Type: "purchase", OccurredAt: at, ItemsTotal: &total, Currency: currency, Order: order,
	}
}

// An order has the same total in the report, in the time series and on the customer page, even if the senders' clocks are skewed.
func TestOrders_withClockSkew(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	type total struct {
		cents int64
		clock time.Duration
	}
	const second = time.Second
	for i, c := range []struct {
		name     string
		requests [][]total
		imported bool
		want     int64
	}{
		{"cancelled by a clock that is behind", [][]total{{{1999, 0}}, {{0, -3 * second}}}, false, 0},
		{"cancelled in another time zone", [][]total{{{1999, 0}}, {{0, -2 * time.Hour}}}, false, 0},
		{"cancelled before the order arrives", [][]total{{{0, 3 * second}}, {{1999, 0}}}, false, 0},
		{"cancelled with the same timestamp", [][]total{{{1999, 0}, {0, 0}}}, false, 0},
		{"cancelled with the same timestamp, listed first", [][]total{{{0, 0}, {1999, 0}}}, true, 0},
		{"corrected by a clock that is behind", [][]total{{{1999, 0}}, {{1500, -3 * second}}}, false, 1500},
		{"corrected to before the exposure", [][]total{{{1999, 0}}, {{1500, -4 * time.Minute}}}, false, 1500},
		{"corrected with the same timestamp", [][]total{{{1999, 0}, {1800, 0}, {1700, 0}, {2500, 0}, {1500, 0}}}, false, 1500},
		{"corrected with the same timestamp, in a file", [][]total{{{1999, 0}, {1800, 0}, {1700, 0}, {2500, 0}, {1500, 0}}}, true, 1500},
		{"a file with the newest first", [][]total{{{1500, 3 * second}, {1999, 0}}}, true, 1500},
		{"an older total is imported later", [][]total{{{1500, time.Hour}}, {{1999, 0}}}, true, 1500},
		{"paid at the second try", [][]total{{{1999, 0}}, {{0, second}}, {{1999, 2 * second}}}, false, 1999},
		{"refunded in part, then cancelled", [][]total{{{1000, 0}}, {{-300, second}}, {{0, 2 * second}}}, false, 0},
		{"refunded, then corrected", [][]total{{{10_000, 0}, {-1000, second}, {-1000, 2 * second}, {5000, time.Hour}}}, false, 3000},
	} {
		key, at := fmt.Sprint("case", i), time.Now().Add(-5*time.Hour).Truncate(second)
		s.startInOwnLayer(t, key)
		s.importExposures(t, key, "old", at, key)
		for _, request := range c.requests {
			var events []experiment.Event
			for _, e := range request {
				events = append(events, newPurchase(key, "A", at.Add(e.clock), e.cents, "EUR"))
			}
			var err error
			if c.imported {
				_, err = s.store.ImportEvents(t.Context(), events)
			} else {
				_, err = s.store.Record(t.Context(), events)
			}
			testkit.NoError(t, err)
		}
		r, err := s.api.ReportWith(t.Context(), key, content.Settings{})
		testkit.NoError(t, err)
		if buyers, sales := r.Metrics[0].Results[0], r.Metrics[1].Results[0]; sales.Value.Value != float64(c.want) || buyers.Converted != min(c.want, 1) {
			t.Errorf("%s: the report has %d buyers and sales of %v, want sales of %d", c.name, buyers.Converted, sales.Value.Value, c.want)
		}
		series, err := s.api.Reports().Series(t.Context(), content.SeriesQuery{Experiment: key})
		testkit.NoError(t, err)
		var sales int64
		for _, p := range series.Points {
			sales += p.Money[0].Sales
		}
		if sales != c.want {
			t.Errorf("%s: the series has %d, want %d", c.name, sales, c.want)
		}
		checkPageShows(t, s.get("/console/customers?id="+key).Body.String(), `data-label="Paid">`+words.Money(c.want, "EUR"))
	}
}
