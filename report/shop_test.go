package report_test

import (
	"encoding/csv"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/stats"
)

// shop is a synthetic event log with reference results. Its README describes the counting rules.
const shop = "testdata/shop"

func readCSV(t *testing.T, name string) []map[string]string {
	t.Helper()
	f, err := os.Open(filepath.Join(shop, name))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines, err := csv.NewReader(f).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	var rows []map[string]string
	for _, line := range lines[1:] {
		row := map[string]string{}
		for i, name := range lines[0] {
			row[name] = line[i]
		}
		rows = append(rows, row)
	}
	return rows
}

func parseTime(t *testing.T, text string) time.Time {
	t.Helper()
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func parseCents(t *testing.T, text string) *int64 {
	t.Helper()
	if text == "" {
		return nil
	}
	v, err := strconv.ParseInt(strings.ReplaceAll(text, ".", ""), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return &v
}

// loadShopAssignments returns the earliest assignment of each unit, and omits units with conflicting treatments.
func loadShopAssignments(t *testing.T) []experiment.ImportedAssignment {
	t.Helper()
	byUnit := map[string]*experiment.ImportedAssignment{}
	conflicting := map[string]bool{}
	for _, row := range readCSV(t, "assignments.csv") {
		if row["experiment"] != "exp_banner" {
			continue
		}
		id, at := row["unit_id"], parseTime(t, row["assigned_at"])
		known, ok := byUnit[id]
		switch {
		case !ok:
			byUnit[id] = &experiment.ImportedAssignment{Unit: unit(id), Treatment: row["treatment"], At: at}
		case known.Treatment != row["treatment"]:
			conflicting[id] = true
		case at.Before(known.At):
			known.At = at
		}
	}
	var rows []experiment.ImportedAssignment
	for id, a := range byUnit {
		if !conflicting[id] {
			rows = append(rows, *a)
		}
	}
	return rows
}

// loadShopEvents returns all events, including duplicates, in the order of their arrival.
func loadShopEvents(t *testing.T) []experiment.Event {
	t.Helper()
	var events []experiment.Event
	for _, row := range readCSV(t, "events.csv") {
		e := experiment.Event{
			ID: experiment.EventID(uuid.NewSHA1(uuid.NameSpaceOID, []byte(row["event_id"]))), Unit: unit(row["unit_id"]),
			Type: row["type"], OccurredAt: parseTime(t, row["occurred_at"]),
			ItemsTotal: parseCents(t, row["items_total"]), Discounts: parseCents(t, row["discounts"]),
		}
		if e.Type == experiment.EventPurchase {
			e.Currency = "EUR"
		}
		events = append(events, e)
	}
	return events
}

func checkNear(t *testing.T, what string, got stats.Number, want float64) {
	t.Helper()
	if !got.Defined || math.Abs(got.Value-want) > 1e-9*math.Abs(want) {
		t.Errorf("%s = %v, want %v", what, got.Value, want)
	}
}

func checkInterval(t *testing.T, what string, got stats.Interval, want [2]float64, scale float64) {
	t.Helper()
	checkNear(t, what+" from", stats.Number{Value: got.Low, Defined: got.Defined}, scale*want[0])
	checkNear(t, what+" to", stats.Number{Value: got.High, Defined: got.Defined}, scale*want[1])
}
