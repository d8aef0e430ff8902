package warehouse

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

// Each ClickHouse query in the manual returns the same result as an equivalent PostgreSQL query.
func TestQueriesOfTheManual(t *testing.T) {
	t.Parallel()
	onEachLayout(t, testQueriesOfTheManual)
}

func testQueriesOfTheManual(t *testing.T, b *bed) { //nolint:thelper // this is the body of a test
	page, err := os.ReadFile("../../docs/data/clickhouse.md")
	testkit.NoError(t, err)
	s := newShop(b)
	b.start(nil)
	b.feed("experiments")
	b.twice.Store(true)
	s.assign(0, 60)
	s.act(60)
	s.change(60)
	ask := func(sql string) (lines string) {
		testkit.NoError(t, b.pool.QueryRow(t.Context(), `SELECT string_agg(line, E'\n' ORDER BY line COLLATE "C") FROM (`+sql+`) found (line)`).Scan(&lines))
		return lines
	}
	then := b.report(false, report.Settings{}).Place
	purchases := ask(`SELECT concat_ws(E'\t', currency, count(*), sum(items_total)) FROM event WHERE type = 'purchase' GROUP BY currency`)
	s.act(60)
	s.change(60)
	b.caughtUp()
	want := []string{
		ask(`SELECT concat_ws(E'\t', generation, position, 1) FROM stream`),
		ask(`SELECT concat_ws(E'\t', 'button', 1, t.key, count(*)) FROM assignment a JOIN treatment t ON t.no = a.treatment GROUP BY t.key`),
		ask(`SELECT concat(coalesce(properties ->> 'device', ''), E'\t', count(*)) FROM event WHERE type = 'view' GROUP BY coalesce(properties ->> 'device', '')`),
		purchases,
	}
	queries := regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(queries) != len(want) {
		t.Fatalf("the manual has %d queries, and this test %d", len(queries), len(want))
	}
	place := strings.NewReplacer("1774000000", fmt.Sprint(then.Generation), "52000", fmt.Sprint(then.Position))
	for i, q := range queries {
		expect(t, b.server, place.Replace(q[1]), want[i])
	}
}
