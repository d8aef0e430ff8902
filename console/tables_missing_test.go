package console_test

import (
	"encoding/csv"
	"slices"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestDownloads_nameMissingMonths(t *testing.T) {
	t.Parallel()
	for name, isIncomplete := range map[string]bool{"complete": false, "incomplete": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pool, at := apitest.NewDB(t), daysAgo(4)
			s, month := newShopOn(t, pool), at.UTC().Format("2006-01")
			s.startInOwnLayer(t, "late", newBuyersMetric(),
				experiment.Metric{Key: "fun", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"session"}})
			s.recordProperty(t, at, "device", "phone", slices.Concat(s.exposeUsers(t, "late", "old", at, 200, 30), s.exposeUsers(t, "late", "new", at, 200, 40)))
			if isIncomplete {
				_, err := pool.Exec(t.Context(), `INSERT INTO moved_month VALUES ($1, now(), 1, 0)`, month)
				testkit.NoError(t, err)
			}
			const page = "/console/experiments/late"
			for _, path := range []string{
				page + "?download=result.csv", page + "?download=result.xlsx", page + "?download=buyers.csv", page + "?download=fun-steps.csv",
				page + "/breakdown?by=device&download=buyers.csv", page + "/breakdown?by=device&download=result.csv", page + "/history?download=days.csv",
				// An unknown event type is a problem of the series, but does not make the series incomplete.
				"/console/figures?event=unknown&download=figures.csv", "/console/figures/series.csv?event=unknown",
			} {
				rows := s.downloadRows(t, path)
				last := len(rows[0]) - 1
				if hasWarning := rows[0][last] == "Warning"; hasWarning != isIncomplete || len(rows) < 2 {
					t.Errorf("%s has %d rows, and the columns %q", path, len(rows), rows[0])
				} else if isIncomplete && slices.ContainsFunc(extractColumn(rows, last), func(text string) bool { return !strings.Contains(text, month) }) {
					t.Errorf("%s has a row that does not name %s: %q", path, month, rows)
				}
			}
		})
	}
}

// downloadRows returns the rows of a CSV or Excel download.
func (s shop) downloadRows(t *testing.T, path string) [][]string {
	t.Helper()
	body := s.get(path).Body
	if !strings.HasSuffix(path, ".xlsx") {
		rows, err := csv.NewReader(body).ReadAll()
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		return rows
	}
	book, err := excelize.OpenReader(body)
	testkit.NoError(t, err)
	rows, err := book.GetRows("Sheet1")
	testkit.NoError(t, err)
	testkit.NoError(t, book.Close())
	return rows
}
