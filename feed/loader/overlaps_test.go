package loader_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The tests in this file load rows that xpd also has from the API or from a file with other columns.

func timeInJanuary(clock string) time.Time {
	at, _ := time.Parse(time.RFC3339, "2026-01-02T"+clock+"Z")
	return at
}

func (b *fixture) record(e experiment.Event) experiment.EventID {
	b.t.Helper()
	e.ID = experiment.EventID(uuid.New())
	testkit.Must(b.node.Store.Record(b.t.Context(), []experiment.Event{e}))(b.t)
	return e.ID
}

func newPurchase(order, user, clock string, total int64) experiment.Event {
	return experiment.Event{
		Unit: experiment.Unit{Type: "user", ID: user}, Type: "purchase", OccurredAt: timeInJanuary(clock), ItemsTotal: &total, Currency: "EUR", Order: order,
	}
}

func asRatings(valueColumn string) func(*csvimport.Events) {
	return func(e *csvimport.Events) {
		e.Type, e.ValueColumn, e.ItemsTotalColumn, e.Currency, e.OrderColumn, e.WholeAmounts = "rating", valueColumn, "", "", "", ""
	}
}

func TestEvents_countOnceWithAndWithoutTheirValues(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	without, with := b.newImportLoader(asRatings("")), b.newImportLoader(asRatings("sum"))
	without("1,ann,2026-01-02T10:01:02Z,4")
	b.expectContains(with("1,ann,2026-01-02T10:01:02Z,4"), "added values to 1 stored event")
	without("1,ann,2026-01-02T10:01:02Z,4")
	with("1,ann,2026-01-02T10:01:02Z,4")
	b.record(experiment.Event{Unit: experiment.Unit{Type: "user", ID: "ben"}, Type: "rating", OccurredAt: timeInJanuary("10:01:02"), Value: new(3.0)})
	without("1,ben,2026-01-02T10:01:02Z,3")
	b.expectQuery(`SELECT count(*), sum(value) FROM event WHERE type = 'rating'`, "2,7")

	without("1,cem,2026-01-02T00:00:00Z,4") // One file can have both rows for a date.
	b.expectContains(with("1,cem,2026-01-02T00:00:00Z,4"), "count twice")
}

func TestEvents_fromABrowserBecomeTrustedIfARowRepeatsThem(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.record(experiment.Event{Unit: experiment.Unit{Type: "user", ID: "ann"}, Type: "rating", OccurredAt: timeInJanuary("10:01:02"), Sender: experiment.SenderUnsignedPage})
	b.newImportLoader(asRatings(""))("1,ann,2026-01-02T10:01:02Z,")
	b.expectQuery(`SELECT sender FROM event WHERE type = 'rating'`, fmt.Sprint(int(experiment.SenderServer)))
}

func TestEvents_loadedAgainVoidTheirDuplicates(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	load, lines := b.newImportLoader(asRatings("sum")), []string{"1,ann,2026-01-02T10:01:02Z,4", "2,ben,2026-01-02T10:01:02Z,5"}
	b.newImportLoader(asRatings("sum"), func(e *csvimport.Events) { e.PropertyColumns = []string{"o"} })(lines...)
	load("2,visitor,2026-01-02T10:01:02Z,5")
	b.record(experiment.Event{Unit: experiment.Unit{Type: "user", ID: "ann"}, Type: "rating", OccurredAt: timeInJanuary("10:01:02.4"), Value: new(4.0)})
	testkit.NoError(t, b.node.Store.Alias(t.Context(), experiment.Unit{Type: "user", ID: "visitor"}, experiment.Unit{Type: "user", ID: "ben"}))
	b.expectContains(load(lines...), "voided 2 events")
	load(lines...)
	load("2,visitor,2026-01-02T10:01:02Z,5")
	b.expectQuery(`SELECT value, properties ->> 'o' FROM event WHERE type = 'rating' ORDER BY value`, "4,1 5,2")
}

func TestEvents_withoutATimeGetAWarningIfOtherColumnsRepeatThem(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	loaders := map[string]orderLoader{}
	for _, name := range []string{"plain", "order", "id"} {
		loaders[name] = b.newImportLoader(func(e *csvimport.Events) {
			e.OccurredAtColumn, e.OrderColumn, e.IDColumn = "", map[string]string{"order": "o"}[name], map[string]string{"id": "o"}[name]
		})
	}
	for first, loadFirst := range loaders {
		for second, loadSecond := range loaders {
			loadFirst(fmt.Sprintf("%s%s,%[1]s%[2]s,,5", first, second))
			remarks := loadSecond(fmt.Sprintf("%s%s,%[1]s%[2]s,,5", first, second)) + loadFirst(fmt.Sprintf("2%s%s,%[1]s%[2]s,,6", first, second))
			if strings.Contains(remarks, "count twice") != (first != second) {
				t.Errorf("%s, then %s: the remarks are %q", first, second, remarks)
			}
		}
	}
}

func TestOrders_fromTheAPIAndFromAFile(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	load := b.newImportLoader(func(e *csvimport.Events) { e.PropertyColumns = []string{"u"} })
	ofOrder := func(id string) string {
		return `SELECT items_total, properties ->> 'u' FROM event WHERE type = 'purchase' AND order_id = '` + id + `' ORDER BY received_at`
	}

	b.record(newPurchase("corrected", "ann", "10:01:02", 500))
	b.record(newPurchase("corrected", "ann", "10:03:00", 300))
	b.expectContains(load("corrected,ann,2026-01-02T10:01:00Z,5"), "repeats a total that the application has corrected")
	b.expectQuery(ofOrder("corrected"), "500,ann 300,")

	b.record(newPurchase("changed", "ben", "10:01:02", 500))
	b.expectContains(load("changed,ben,2026-01-02T10:01:04Z,4"), "added properties to 1 stored event")
	b.expectQuery(ofOrder("changed"), "500,ben 400,ben")
	b.expectContains(load("changed,ben,2026-01-02T10:01:04Z,5"), "corrected the total")

	b.record(newPurchase("free", "cem", "10:01:02", 0))
	load("free,cem,2026-01-02T10:01:00Z,0")
	b.expectQuery(ofOrder("free"), "0,cem")

	b.expectContains(load("unseen,cem,2026-01-02T11:01:00Z,0", "changed,ben,2026-01-02T11:01:00Z,0"), `order "unseen": the only total is 0`)

	load("wrong,dan,2026-01-02T10:01:00Z,5")
	testkit.NoError(t, b.node.Store.VoidEvent(t.Context(), b.record(newPurchase("wrong", "dan", "10:01:02", 500))))
	load("wrong,dan,2026-01-02T10:01:00Z,5")
	b.expectContains(load("wrong,dan,2026-01-02T09:50:00Z,5"), "repeats a purchase that was voided")
	b.expectQuery(ofOrder("wrong"), "")

	b.record(newPurchase("paid", "eva", "10:11:02", 500))
	load("paid,eva,2026-01-02T10:01:00Z,4")
	b.expectQuery(`SELECT count(*), count(DISTINCT occurred_at) FROM event WHERE order_id = 'paid'`, "2,1")

	b.record(newPurchase("refunded", "eva", "10:01:02.003", -100))
	load("refunded,eva,2026-01-02T10:01:02.001Z,-1")
	b.expectContains(load("refunded,eva,2026-01-02T10:02:00Z,-1"), "count twice")
	b.expectQuery(ofOrder("refunded"), "-100,eva -100,eva")

	b.record(newPurchase("dated", "gus", "15:01:02", 500))
	b.record(newPurchase("dated", "gus", "16:01:02", -100))
	load("dated,gus,2026-01-02T00:00:00Z,5", "dated,gus,2026-01-02T00:00:00Z,-1")
	b.expectQuery(ofOrder("dated"), "500,gus -100,gus")

	loadVersions := b.newImportLoader(func(e *csvimport.Events) { e.ChangedAtColumn = "at" })
	for order, loadOrder := range map[string]orderLoader{"discounted": load, "discounted-version": loadVersions} {
		discounted := newPurchase(order, "hal", "10:01:02", 500)
		discounted.Discounts = new(int64(100))
		b.record(discounted)
		loadOrder(order + ",hal,2026-01-02T10:01:00Z,5")
		b.expectQuery(`SELECT discounts FROM event WHERE order_id = '`+order+`' ORDER BY received_at DESC LIMIT 1`, "100")
	}
	b.expectContains(load("discounted,hal,2026-01-02T10:01:00Z,4"), "loses the discounts")

	b.newImportLoader(func(e *csvimport.Events) { e.DiscountsColumn = "o" })("1,ida,2026-01-02T08:01:02Z,5")
	b.expectContains(load("1,ida,2026-01-02T08:01:02Z,5"), "keeps its stored discounts")
	load("1,ida,2026-01-02T08:01:02Z,5")
	b.expectQuery(`SELECT DISTINCT discounts FROM event WHERE order_id = '1'`, "100")

	load("retimed,jon,2026-01-02T00:00:00Z,5")
	b.expectContains(load("retimed,jon,2026-01-02T10:01:02Z,5"), "keeps its time of placing")

	loadWithIDs := b.newImportLoader(func(e *csvimport.Events) { e.IDColumn = "o" })
	loadWithIDs("reused,kim,2026-01-02T10:01:02Z,-1")
	b.expectContains(loadWithIDs("reused,kim,2026-01-05T10:01:02Z,-1"), "already stored with another time")

	loadVersions("erased,ida,2026-01-02T10:01:02Z,5")
	testkit.Must(b.node.Store.ForgetUnit(t.Context(), experiment.Unit{Type: "user", ID: "ida"}))(t)
	b.expectContains(load("erased,pseudonym,2026-01-02T10:01:02Z,5"), "under an erased buyer")
	b.expectQuery(ofOrder("erased"), "")
	load("forgotten,jo,2026-01-02T10:01:02Z,10")
	testkit.Must(b.node.Store.ForgetUnit(t.Context(), experiment.Unit{Type: "user", ID: "jo"}))(t)
	b.expectContains(load("forgotten,jo,2026-01-02T10:01:02Z,8"), "under an erased buyer")
	b.expectQuery(ofOrder("forgotten"), "")
	b.expectContains(load(",jo,2026-01-02T10:01:02Z,8"), "1 row of erased users")

	loadVersions("versioned,fay,2026-01-02T10:01:02Z,5")
	b.expectContains(load("versioned,fay,2026-01-02T10:01:02Z,5"), "only if the versions have them")
}

func TestOrders_changeOnTheDayOfTheirPlacing(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.record(newPurchase("7", "ann", "10:01:04", 500))
	e := newPurchase("7", "ann", "10:01:02", 300)
	e.ID, e.ChangedAt = experiment.EventID(uuid.New()), timeInJanuary("00:00:00")
	testkit.Must(b.node.Store.ImportEvents(t.Context(), []experiment.Event{e}))(t)
	b.expectQuery(`SELECT items_total FROM event WHERE least(valid_from, created_at) > '2026-01-02T10:01:04Z'`, "300")
}

func TestOrders_refundsPairWithTheClosestEvent(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	var lines []string
	for i := 1; i <= 20; i++ {
		b.record(newPurchase(fmt.Sprint(i), "ann", "10:01:02", -100))
		lines = append(lines, fmt.Sprint(i, ",ann,2026-01-02T10:01:04Z,-1"), fmt.Sprint(i, ",ann,2026-01-02T15:01:02Z,-1"))
	}
	b.newImportLoader()(lines...)
	b.expectQuery(`SELECT count(*) FROM event WHERE type = 'purchase' GROUP BY occurred_at`, "20 20")
}

func TestEvents_ownRefundsApplyToStoredRefunds(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(purchases)
	load := b.newFeedLoader()
	load("C1,ann,2026-01-02T10:01:02Z,-3")
	b.applyFeed(strings.Replace(purchases, "order: o", "order: o, own_refunds: true", 1))
	load("C1,ann,2026-01-02T10:01:02Z,-3", "C2,ann,2026-01-02T11:01:02Z,-4")
	b.expectQuery(`SELECT sum(items_total), count(order_id) FROM event WHERE type = 'purchase'`, "-700,0")
}

func TestEvents_noteACorrectedOwnRefund(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(strings.Replace(purchases, "order: o", "order: o, own_refunds: true", 1))
	load := b.newFeedLoader()
	load("C1,ann,2026-01-02T10:01:02Z,-5")
	if notes := load("C1,ann,2026-01-02T10:01:02Z,-5", "C2,ann,2026-01-02T10:01:02Z,-1"); strings.Contains(notes, "both refunds") {
		t.Errorf("a second credit note got the notes %q", notes)
	}
	b.expectContains(load("C1,ann,2026-01-02T10:01:02Z,-6"), "both refunds are subtracted")
}

func TestEvents_noteTotalsOfZeroWithoutAnOrderID(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.expectContains(b.newImportLoader()(",ann,2026-01-02T10:01:02Z,0.00"), "counts as a free order")
}
