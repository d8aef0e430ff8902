package main

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment"
)

// newBuyers creates an experiment with the given number of units, each of which bought for 10 EUR some months ago.
func newBuyers(t *testing.T, units int, metrics string, configure ...func(*api.Options)) realShop {
	t.Helper()
	s := newRealShop(t, configure...)
	s.send("POST /v1/experiments", twoTreatments("button", `"metrics": [{"key": "sales", "kind": "sales", "event": "purchase"}`+metrics+`],`), http.StatusCreated)
	s.xpd("experiment start button")
	in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true}
	for i := range units {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: person(i), Treatment: []string{"blue", "green"}[i%2], At: ago(2).Add(time.Hour)})
	}
	if _, err := s.Store.ImportAssignments(t.Context(), in); err != nil {
		t.Fatal(err)
	}
	s.store(units, "items_total, currency, value, order_id, sender", "1000, 'EUR', 3, n, 1")
	return s
}

// store inserts a purchase for each of the first units directly, without validation. Values may use the unit's number n.
func (s realShop) store(units int, columns, values string) {
	s.t.Helper()
	s.sql(fmt.Sprintf(`INSERT INTO event (id, unit_key, occurred_at, received_at, type, %s)
		SELECT gen_random_uuid(), unit_key, exposed_at, now(), 'purchase', %s
		FROM (SELECT *, row_number() OVER (ORDER BY unit_key)::int AS n FROM exposure) unit WHERE n <= %d`, columns, values, units))
}

// checkBothEngines checks the report of s, which must have the report engine, and of a second node that uses PostgreSQL.
func (s realShop) checkBothEngines(want ...string) {
	s.t.Helper()
	for engine, node := range map[string]realShop{"duckdb": s, "postgresql": {apitest.Serve(s.t, s.pool), s.t, s.pool}} {
		node.xpd("report button --recompute", want...)
		node.xpd("report button --json", `"engine": "`+engine+`"`)
	}
}

func TestReport_numbersOutOfRange(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 20, `, {"key": "stars", "kind": "mean", "event": "purchase"}, {"key": "top", "kind": "quantile", "quantile": 0.99, "event": "purchase"}`, apitest.WithEngine(t))
	s.store(2, "items_total, currency, order_id", "9223372036854775807, 'EUR', n") // which would correct their orders
	s.store(1, "items_total, currency", "-9223372036854775808, 'EUR'")
	s.store(1, "items_total, currency, value", "0, 'EUR', 1e200")
	s.checkBothEngines("blue 10 10.00", "green 10 10.00", "sales excludes 3 events", "stars excludes 1 event ", "top excludes 1 event ", "xpd outliers")
	s.xpd("series --by month", "200.00", "3 purchases")

	s.xpd("outliers", "92,233,720,368,547,758.07 EUR", "1e+200", "4 events", "--void")
	s.xpd("outliers --void", "[y/N]", "no events were voided")
	s.xpd("outliers --void --yes --dry-run", "4 events", "dry run: no events were voided")
	s.xpd("outliers --void --yes", "voided 4 events")
	s.xpd("outliers", "no events exceed")
	if got := s.xpd("report button --afresh", "blue 10 3", "green 10 3"); strings.Contains(got, "excludes") {
		t.Errorf("the report still counts the events as excluded: %s", got)
	}

	// An amount within the limits can still be an outlier for this application.
	s.store(1, "items_total, currency, sender", "500000, 'EUR', 3")
	s.store(1, "items_total, currency", "500000, 'JPY'")
	s.xpd("outliers --amount 4999.99 --currency eur --void --yes", "unsigned_page", "5,000.00 EUR", "voided 1 event")
	s.send("GET /v1/outliers?amount=5", "", http.StatusUnprocessableEntity, "currency")
	s.send("GET /v1/outliers?currency=EUT", "", http.StatusUnprocessableEntity, "ISO 4217")
}

func TestReport_unsignedPages(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 20, `, {"key": "orders", "kind": "count", "event": "purchase"}, {"key": "steps", "kind": "funnel", "steps": ["view"], "event": "purchase"}`, apitest.WithEngine(t))
	if got := s.xpd("report button"); strings.Contains(got, "unsigned") {
		t.Errorf("the report mentions browser events, although no browser sent any: %s", got)
	}
	s.store(20, "sender", "3")
	s.sql(`UPDATE event SET type = 'view' WHERE sender = 3`)
	s.store(20, "items_total, currency, sender", "500, 'EUR', 2")
	s.store(20, "items_total, currency", "500, 'EUR'")
	s.store(20, "items_total, currency, sender", "6000, 'EUR', 3")
	s.store(20, "items_total, currency, sender, order_id", "0, 'EUR', 3, n") // cancels none of the server's orders
	s.xpd("series --by month", "1,600.00")
	s.checkBothEngines("blue 10 80.00", "75 % of sales in EUR (1,200.00 EUR), 25 % of orders, 100 % of steps")

	s.xpd("experiment stop button")
	dir, month := t.TempDir(), ago(2).Format("2006-01")
	s.xpd("archive --yes --before " + ago(1).Format("2006-01") + " " + dir)
	s.xpd("import archived " + dir + "/events-" + month + ".csv.gz")
	s.send("PATCH /v1/experiments/button", `{"metrics": [{"key": "sales", "kind": "sales", "event": "purchase", "skip_unsigned": true}]}`, http.StatusOK)
	s.checkBothEngines("blue 10 20.00", "green 10 20.00", "excluding unsigned browser events")
}

func TestReport_manyCurrenciesAndValues(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 1100, "", apitest.WithEngine(t))
	s.store(26, "items_total, currency, sender", "1, 'XA' || chr(64 + n), 3")
	s.xpd("report button", "sent some of sales in 26 more currencies. Any visitor")
	for _, command := range []string{"report button", "report button --history", "series --by month"} {
		if got := s.xpd(command, "EUR", "XAI", "17 more currencies"); strings.Contains(got, "XAJ") {
			t.Errorf("xpd %s shows more than ten currencies", command)
		}
		s.xpd(command+" --json", "XAZ")
	}
	s.store(1100, "items_total, currency, properties", "0, 'EUR', jsonb_build_object('session', n, 'device', CASE WHEN n > 1005 THEN 'phone' ELSE n::text END)")
	s.xpd("report button --by device", "== phone ==", "987 other values")
	s.send("GET /v1/experiments/button/report?by=session", "", http.StatusUnprocessableEntity, "values")
}

func TestReport_recomputeReplacesTheStoredResult(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 4, "", apitest.StoreResults)
	for i, recompute := range []string{"report button --recompute", "report button --recompute --run 1"} {
		before, after := fmt.Sprintf("blue 2 %d0.00", i+1), fmt.Sprintf("blue 2 %d0.00", i+2)
		read := strings.Replace(recompute, " --recompute", "", 1)
		s.xpd(read, before)
		s.store(4, "items_total, currency", "1000, 'EUR'")
		s.xpd(read, before)
		s.xpd(recompute, after)
		s.xpd(read, after)
	}
}

// Reimporting an export does not turn browser events into server events.
func TestImport_preservesBrowserSender(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 2, "")
	s.store(1, "items_total, currency, sender", "2000, 'EUR', 3")
	h, err := s.Store.UnitHistory(t.Context(), person(0))
	other, otherErr := s.Store.UnitHistory(t.Context(), person(1))
	if err := errors.Join(err, otherErr); err != nil {
		t.Fatal(err)
	}
	copies := slices.Concat(h.Events, other.Events)
	for i := range copies {
		copies[i].Sender = experiment.SenderServer
	}
	if got, err := s.Store.ImportEvents(t.Context(), copies); err != nil || got.Present != 3 {
		t.Errorf("import = %+v, %v, want 3 duplicates", got, err)
	}
	s.xpd("report button", "50 % of sales")
}

func TestReport_historyOfTheFirstDay(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 4, "")
	s.sql(`UPDATE event SET received_at = occurred_at; UPDATE assignment SET imported_at = NULL; UPDATE exposure SET imported_at = NULL`)
	s.xpd("report button --history --csv --as-of "+ago(2).Add(2*time.Hour).Format(time.RFC3339), "sales,EUR,2,1000")
}
