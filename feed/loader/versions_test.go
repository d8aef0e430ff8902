package loader_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

const versionsHeader = "o,u,at,sum,changed,device"

// newVersionLoaders returns a constructor for each path on which a file with versions of orders can arrive.
func newVersionLoaders() map[string]func(*fixture, *client.Client) orderLoader {
	importTo := func(b *fixture, to csvimport.EventSender) orderLoader {
		path := filepath.Join(b.t.TempDir(), "orders.csv")
		how := csvimport.Events{
			UnitType: "user", UnitColumn: "u", IDColumn: "o", OccurredAtColumn: "at", ItemsTotalColumn: "sum", Currency: "EUR", OrderColumn: "o",
			ChangedAtColumn: "changed", PropertyColumns: []string{"device"},
		}
		return func(lines ...string) (remarks string) {
			testkit.NoError(b.t, os.WriteFile(path, []byte(versionsHeader+"\n"+strings.Join(lines, "\n")), 0o600))
			o := csvimport.Options{File: path, Rejects: path + ".rejects", Remark: func(text string) { remarks += text + "; " }}
			result, err := csvimport.ImportEvents(b.t.Context(), to, o, how)
			if err != nil || result.Rejected > 0 || result.Inserted+result.Present != result.Lines {
				b.t.Fatalf("import of %q: %+v, %v", lines, result, err)
			}
			return remarks
		}
	}
	return map[string]func(*fixture, *client.Client) orderLoader{
		"parts":   func(b *fixture, c *client.Client) orderLoader { return importTo(b, c) },
		"batches": func(b *fixture, c *client.Client) orderLoader { return importTo(b, struct{ csvimport.EventSender }{c}) },
		"feed": func(b *fixture, _ *client.Client) orderLoader {
			b.startRunner()
			b.applyFeed("to: {events: {unit: u, occurred_at: at, items_total: sum, amounts: minor, currency: EUR, order: o, changed_at: changed, properties: [device]}}")
			files := 0
			return func(lines ...string) string {
				files++
				b.writeFile(fmt.Sprintf("%03d.csv", files), versionsHeader+" "+strings.Join(lines, " "))
				f := b.runFeed()
				if f.LastRun.Error != "" || f.Rejects > 0 {
					b.t.Fatalf("load of %q: %+v", lines, f.LastRun)
				}
				return strings.Join(f.Files[0].Remarks, "; ")
			}
		},
	}
}

// startSalesExperiment starts the experiment e, in which ann is exposed to the control, and ben to the treatment.
func (b *fixture) startSalesExperiment(exposedAt time.Time) *client.Client {
	ctx, c := b.t.Context(), b.startExperiment("")
	e, err := b.node.Store.Experiment(ctx, "e")
	testkit.NoError(b.t, err)
	e.Metrics = append(e.Metrics, experiment.Metric{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Observed: true})
	_, err = b.node.Store.ReviseExperiment(ctx, e.Definition, 0)
	testkit.NoError(b.t, err)
	_, err = c.ImportAssignments(ctx, client.AssignmentImport{Experiment: "e", UnitType: "user", Exposed: true, Rows: []client.ImportedAssignment{
		{Unit: "ann", Treatment: "a", AssignedAt: exposedAt}, {Unit: "ben", Treatment: "b", AssignedAt: exposedAt},
	}})
	testkit.NoError(b.t, err)
	return c
}

func TestChangedAt_selectsTheVersionAtTheStop(t *testing.T) {
	t.Parallel()
	for path, newLoader := range newVersionLoaders() {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			c := b.startSalesExperiment(time.Now().Add(-10 * time.Hour))
			e, err := b.node.Store.MoveExperiment(t.Context(), "e", experiment.StateStopped, 0)
			testkit.NoError(b.t, err)
			at := func(d time.Duration) string { return e.Run.StoppedAt.Add(d).Format(time.RFC3339Nano) }
			times := strings.NewReplacer("PLACED", at(-5*time.Hour), "BEFORE", at(-time.Hour), "JUST_BEFORE", at(-time.Minute), "AFTER", at(time.Minute))
			load := newLoader(b, c)
			for _, step := range []struct{ what, lines, atStop, later string }{
				{"a history in reverse order", "1,ann,PLACED,300,AFTER,pc 1,ann,PLACED,200,BEFORE, 1,ann,PLACED,100,,pc", "200 0", "300 0"},
				{"a backfill", "2,ben,PLACED,5000,AFTER,", "200 5000", "300 5000"},
				{"a repeated file", "1,ann,PLACED,300,AFTER,pc 2,ben,PLACED,5000,AFTER,", "200 5000", "300 5000"},
				{"two more orders", "3,ben,PLACED,40,, 4,ann,PLACED,7,,", "207 5040", "307 5040"},
				{"a wrong total", "3,ben,PLACED,60,PLACED,", "207 5060", "307 5060"},
				{"a new buyer before the stop", "4,ben,PLACED,7,JUST_BEFORE,", "200 5067", "300 5067"},
				{"a cancellation after the stop", "3,ben,PLACED,0,AFTER,", "200 5067", "300 5007"},
			} {
				remarks := load(strings.Fields(times.Replace(step.lines))...)
				if strings.Contains(remarks, "earlier") {
					t.Errorf("%s has the notes %s", step.what, remarks)
				}
				if atStop, later := b.readSales(c, 0), b.readSales(c, time.Hour); atStop != step.atStop || later != step.later {
					t.Fatalf("after %s, the sales are %s at the stop and %s later, want %s and %s", step.what, atStop, later, step.atStop, step.later)
				}
			}
		})
	}
}

// readSales returns the sales of the control and of the treatment.
func (b *fixture) readSales(c *client.Client, afterStop time.Duration) string {
	r, err := c.ReportWith(b.t.Context(), "e", content.Settings{AfterStop: afterStop})
	testkit.NoError(b.t, err)
	results := r.Metrics[1].Results
	return fmt.Sprint(results[0].Value.Value, results[1].Value.Value)
}

func TestChangedAt_doesNotGuessTheSequenceInARepeatedHour(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed("read: {time_zone: Europe/Berlin}\nmax_rejects: 100%\n" + strings.Replace(purchases, "order: o", "order: o, changed_at: changed", 1))
	b.writeFile("a.csv", "o,u,at,sum,changed 1,ann,2025-10-20,100,2025-10-26T02:50 1,ann,2025-10-20,60,2025-10-26T02:10 2,ann,2025-10-20,5,2025-10-26T02:10")
	b.runFeed()
	b.expectOrder("1", "")
	b.expectOrder("2", "ann=5")
	b.expectQuery(`SELECT count(*) FROM feed_reject WHERE reason LIKE '%occurs twice in Europe/Berlin%'`, "2")
}
