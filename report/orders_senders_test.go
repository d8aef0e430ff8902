package report_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// An order belongs to the most trusted sender that gave it a total.
func TestReport_browsersCannotChangeOrdersOfOthers(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour).Truncate(time.Microsecond)
	later := at.Add(time.Minute)
	f.importExposures(t, "blue", at, "ann")
	f.importExposures(t, "green", at, "bob")
	const server, signed, unsigned = experiment.SenderServer, experiment.SenderSignedPage, experiment.SenderUnsignedPage
	by := func(sender experiment.Sender, name string, at time.Time, total int64) experiment.Event {
		e := newOrder("ann", name, at, total)
		e.Sender = sender
		return e
	}
	f.importEvents(t,
		by(server, "corrected", at, 1), by(signed, "corrected", later, 7),
		by(server, "cancelled", at, 10), by(unsigned, "cancelled", later, 0),
		by(signed, "refunded", at, 100), by(unsigned, "refunded", later, -100),
		by(server, "backdated", at, 1000),
		by(unsigned, "its own", at, 7), by(unsigned, "its own", later, 30_000), by(server, "its own", later, -20_000),
	)
	f.importEvents(t, by(unsigned, "backdated", at.Add(-time.Hour), 7))
	sales := f.readReport(t).Metrics[1]
	if got := sales.Results[0].Value.Value; got != 11_111 || sales.LeftOut != (report.LeftOutEvents{Corrected: 5}) {
		t.Errorf("sales = %v, left out %+v; want 11111 and 5 corrected", got, sales.LeftOut)
	}
	series, err := f.Series(t.Context(), content.SeriesQuery{})
	if err != nil {
		t.Fatal(err)
	}
	var orders, total int64
	for _, p := range series.Points {
		for _, m := range p.Money {
			orders, total = orders+m.Orders, total+m.Sales
		}
	}
	if orders != 5 || total != 11_111 {
		t.Errorf("the series has %d orders of %d, want 5 of 11111", orders, total)
	}
}

// Many applications send an order from the browser, and its corrections and refunds from the server.
func TestReport_serverCorrectsOrdersOfPages(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.runStore(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-48 * time.Hour)
	f.importExposures(t, "blue", at, "cancelled", "earlier", "corrected")
	for id, placed := range map[string]time.Time{"cancelled": at, "earlier": at.Add(-time.Hour), "corrected": at} {
		e := newOrder(id, "a", placed, 1000)
		e.Sender = experiment.SenderUnsignedPage
		f.importEvents(t, e)
	}
	later := at.Add(time.Hour)
	f.importEvents(t, newOrder("cancelled", "a", later, 0), newOrder("earlier", "a", later, 600), newOrder("corrected", "a", later, 900))
	if got := f.readReport(t).Metrics[1].Results[0]; got.Converted != 1 || got.Value.Value != 300 {
		t.Errorf("%d buyers and sales of %v for each unit, want 1 and 300", got.Converted, got.Value.Value)
	}
}
