package loader_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// The time of a sum is that of its earliest line, which says nothing about when the order changed.
func TestSumLines_keepsTheTimeOfAnOrderWhoseEarliestLineChanges(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(orders)
	load := b.newFeedLoader()
	load(orderLine("removed", "ann:25"), orderLine("removed", "ann:20:12"), orderLine("added", "bob:50"))
	for _, other := range []string{"other1", "other2"} { // The second file repeats the first, and has one more order.
		remarks := load(orderLine("removed", "ann:20:12"), orderLine("added", "bob:50"), orderLine("added", "bob:5:-30"), orderLine(other, "eve:1"))
		b.expectContains(remarks, `order "removed": the file lacks the order's earliest line`)
		b.expectOrder("removed", "ann=20")
		b.expectOrder("added", "bob=55")
		b.expectQuery(`SELECT order_id, count(*), count(DISTINCT occurred_at) FROM event WHERE order_id NOT LIKE 'other%' GROUP BY 1 ORDER BY 1`, "added,2,1 removed,3,2")
	}
}

// Each file has the lines up to some hour, and one file is repeated. A report must count exactly the lines before the end of its date range.
func TestSumLines_matchesTheLinesAtEveryCutoff(t *testing.T) {
	t.Parallel()
	type line struct {
		text        string
		buyer, hour int
		euros       int
	}
	const hours = 8
	b, midnight, buyers := newFixture(t), time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC), []string{"ann", "ben"}
	b.startExperimentByBuyer(midnight.Add(-time.Hour))
	b.startRunner()
	b.applyFeed(orders)
	var lines []line
	random := rand.New(rand.NewPCG(91, 1))
	for order := range 30 {
		total := 0
		for hour := order % hours; hour < hours; hour += random.IntN(4) {
			euros := 1 + random.IntN(50)
			if total > 0 && hour > order%hours && random.IntN(2) == 0 {
				euros = -min(euros, total)
			}
			total += euros
			lines = append(lines, line{orderLine(fmt.Sprint("o", order), fmt.Sprintf("%s:%d:%d", buyers[order%2], euros, hour)), order % 2, hour, euros})
		}
	}
	load := b.newFeedLoader()
	for _, until := range []int{3, 4, hours, hours} {
		var file []string
		for _, i := range random.Perm(len(lines)) {
			if lines[i].hour < until {
				file = append(file, lines[i].text)
			}
		}
		load(file...)
	}
	for cutoff := 1; cutoff <= hours; cutoff++ {
		settings := report.Settings{Afresh: true, DateRange: content.DateRange{To: midnight.Add(time.Duration(cutoff) * time.Hour)}}
		got, want := make([]float64, 2), make([]float64, 2)
		for i, r := range testkit.Must(b.node.Reporter.ReportWith(t.Context(), "e", settings))(t).Metrics[0].Results {
			got[i] = r.Value.Value
		}
		for _, l := range lines {
			if l.hour < cutoff {
				want[l.buyer] += float64(100 * l.euros)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the sales before hour %d are %v, want %v", cutoff, got, want)
		}
	}
}

func TestSumLines_datesEachReturnByItsOwnLine(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(orders)
	load := b.newFeedLoader()
	load(orderLine("o", "ann:100"))
	load(orderLine("o", "ann:-20:12"))
	load(orderLine("o", "ann:-20:12"), orderLine("o", "ann:-30:14"), orderLine("o", "ann:-5:14"))
	b.expectQuery(`SELECT extract(hour FROM occurred_at AT TIME ZONE 'UTC')::integer, items_total FROM event ORDER BY 1`, "10,10000 12,-2000 14,-3500")
}

// A | separates the files, and the events are listed as hour,total. Loading all files again must change nothing.
func TestSumLines_storesEachChangeOnce(t *testing.T) {
	t.Parallel()
	cases := []struct{ name, files, events, want string }{
		{"total-returns", "ann:100 | ann:100 ann:20:11 | ann:100 ann:20:11 ann:-20:12", "10,100 11,120 12,100", "ann=100"},
		{"total-returns-in-one-file", "ann:100 | ann:100 ann:-100:11 ann:100:12", "10,100 11,0 12,100", "ann=100"},
		{"later-line-is-removed", "ann:100 | ann:100 ann:20:11 | ann:100", "10,100 11,120 11,100", "ann=100"},
		{"later-line-is-edited", "ann:100 ann:20:11 | ann:100 ann:30:11 | ann:100 ann:30:11 ann:5:12", "10,100 11,120 11,130 12,135", "ann=135"},
		{"return-exceeds-a-new-order", "ann:100 ann:-105:12", "10,100 12,0", "ann=0"},
		{"return-exceeds-a-stored-order", "ann:100 | ann:100 ann:-105:12", "10,100 12,0", "ann=0"},
		{"purchase-is-in-an-earlier-file", "ann:100 | ann:5:11 ann:-25:12", "10,100 11,-20", "ann=100"},
	}
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(orders)
	load := b.newFeedLoader()
	for _, c := range cases {
		for file := range strings.SplitSeq(c.files, " | ") {
			var lines []string
			for line := range strings.FieldsSeq(file) {
				lines = append(lines, orderLine(c.name, line))
			}
			load(lines...)
		}
	}
	for range 2 {
		for _, c := range cases {
			b.expectQuery(`SELECT extract(hour FROM occurred_at AT TIME ZONE 'UTC')::integer, items_total / 100 FROM event WHERE order_id = '`+c.name+`'
				ORDER BY occurred_at, received_at`, c.events)
			b.expectOrder(c.name, c.want)
		}
		b.awaitRuns(b.Run(t.Context(), "f", client.FeedRange{From: time.Unix(1, 0)}))
	}
}

func TestSumLines_cancelsAnOrderThatIsReturnedAtOnce(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(orders)
	b.newFeedLoader()(orderLine("returned", "ann:100"), "returned,ann,2026-01-01T10:00:30Z,-100", orderLine("voucher", "ben:100"), orderLine("voucher", "ben:-100"))
	b.expectQuery(`SELECT order_id, items_total FROM event ORDER BY 1, occurred_at`, "returned,10000 returned,0 voucher,0")
}

func TestSumLines_reportsIdenticalLines(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(orders)
	remarks := b.newFeedLoader()(orderLine("copied", "ann:10"), orderLine("copied", "ann:20"), orderLine("copied", "ann:10"),
		orderLine("other", "ann:10"), orderLine("other", "ann:10:11"))
	b.expectContains(remarks, "some orders or refunds (1) have identical lines")
}
