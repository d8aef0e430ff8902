package sinks_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/readback"
)

// demo holds the state that the steps of TestDemo share.
type demo struct {
	*bed
	*simulation.Session

	followed pipeline.Place // All sinks must get every change after this offset.
	report   content.Report // computed under load
}

func TestDemo(t *testing.T) { //nolint:paralleltest // the test needs all CPUs
	d := demo{bed: startCluster(t, startServers(t))}
	faulttest.Run(t, d.bed.Cluster, faulttest.Rules{Patience: 10 * time.Minute, Hung: time.Minute}, func(ctx context.Context, s *simulation.Session) error {
		d.Session = s
		for _, step := range []func(context.Context){d.addSinks, d.killPrimary, d.killSinks, d.requestReport, d.changeUsers} {
			step(ctx)
		}
		return nil
	})
	d.compareSinks(t.Context())
}

func (d *demo) listSinks(ctx context.Context) pipeline.Sinks {
	all, err := d.Client.Sinks().List(ctx)
	testkit.NoError(d.t, err)
	return all
}

// awaitNewEvent records an event, waits until the given sinks have it, and logs each sink's delay.
func (d *demo) awaitNewEvent(ctx context.Context, servers ...server) {
	_, err := d.Client.Record(ctx, []client.Event{{ID: uuid.NewString(), Unit: client.Unit{Type: "user", ID: "marker"}, Type: "view"}})
	testkit.NoError(d.t, err)
	began, waits, took := time.Now(), make([]pipeline.Wait, len(servers)), make([]string, len(servers))
	d.await(ctx, "new event in all sinks", func() bool {
		all := d.listSinks(ctx)
		for i, s := range servers {
			if status, _ := all.Named(s.name); took[i] == "" && waits[i].Over(all, status) {
				took[i] = fmt.Sprintf("%s after %.1f s", s.name, time.Since(began).Seconds())
			}
		}
		return !slices.Contains(took, "")
	})
	d.Say("a new event is in %s", strings.Join(took, ", "))
}

func (d *demo) addSinks(ctx context.Context) {
	for _, s := range d.servers {
		args := []string{"add", s.name, s.to, "--every=1s"}
		if s.ca != "" {
			args = append(args, "--sink-ca", s.ca)
		}
		d.runSinkCommand(ctx, args...)
	}
	d.Say("four sinks are added, while shoppers come and buy")
	d.awaitNewEvent(ctx, d.servers...)
	d.followed = *d.listSinks(ctx).Place
	d.awaitNewEvent(ctx, d.servers...)
}

func (d *demo) killPrimary(ctx context.Context) {
	primary, err := d.Primary(ctx)
	testkit.NoError(d.t, err)
	testkit.NoError(d.t, d.Disturb(ctx, "kill -9 of the primary's host", func(ctx context.Context) error {
		return errors.Join(d.Failover(ctx, func() error { return d.KillNode(ctx, primary) }), d.StartNode(primary))
	}))
	d.awaitNewEvent(ctx, d.servers...)
}

func (d *demo) killSinks(ctx context.Context) {
	for i, s := range d.servers {
		s.kill()
		var status pipeline.Status
		d.await(ctx, "error of "+s.name, func() bool { status, _ = d.listSinks(ctx).Named(s.name); return status.Error != "" })
		d.Say("%s is killed, and lacks %s: %s", s.name, status.Lag(), status.Error)
		d.awaitNewEvent(ctx, slices.Delete(slices.Clone(d.servers), i, i+1)...)
		s.resume()
		d.awaitNewEvent(ctx, s)
	}
}

func (d *demo) requestReport(ctx context.Context) {
	d.await(ctx, "report with a place", func() bool {
		var err error
		d.report, err = d.Client.Report(ctx, "search_columns")
		return err == nil && d.report.Place != nil
	})
	d.Say("the report on %s counts up to %s", d.report.Experiment, d.report.Place)
}

// changeUsers makes the changes that the load does not make: an alias, an exclusion and an erasure.
func (d *demo) changeUsers(ctx context.Context) {
	user := func(id string) client.Unit { return client.Unit{Type: "user", ID: id} }
	for _, id := range []string{"cookie", "staff", "gone"} {
		_, treated := d.Client.Treatments(ctx, user(id))
		_, recorded := d.Client.Record(ctx, []client.Event{{ID: uuid.NewString(), Unit: user(id), Type: "view"}})
		testkit.NoError(d.t, errors.Join(treated, recorded))
	}
	testkit.NoError(d.t, errors.Join(d.Client.Alias(ctx, user("cookie"), user("ann")), d.Client.Targets().Exclude(ctx, user("staff"), "staff")))
	req, err := http.NewRequestWithContext(ctx, http.MethodDelete, d.URLs()[0]+"/v1/units/user/gone", nil)
	testkit.NoError(d.t, err)
	resp, err := http.DefaultClient.Do(req)
	testkit.NoError(d.t, err)
	if testkit.NoError(d.t, resp.Body.Close()); resp.StatusCode != http.StatusOK {
		d.t.Fatalf("the deletion: %s", resp.Status)
	}
}

func (d *demo) compareSinks(ctx context.Context) {
	for _, s := range d.servers {
		d.runSinkCommand(ctx, "wait", s.name)
	}
	d.Say("the load has ended\n%s", d.runSinkCommand(ctx, "list"))
	end, want := *d.listSinks(ctx).Place, d.queryPrimarySums(ctx)
	var first map[string]string
	for _, s := range d.servers {
		c := s.read()
		if c.Through != end || !c.Whole || end.Generation != d.followed.Generation {
			d.t.Fatalf("%s is at the offset %v (backfill complete: %v), xpd at %v, and the previous offset was %v", s.name, c.Through, c.Whole, end, d.followed)
		}
		rows := pipeline.Current(c.Records, end)
		if diff := cmp.Diff(want, computeSums(rows)); diff != "" {
			d.t.Errorf("-PostgreSQL +%s:\n%s", s.name, diff)
		}
		if first == nil {
			first = formatRows(rows)
		} else if diff := cmp.Diff(first, formatRows(rows)); diff != "" {
			d.t.Errorf("-%s +%s:\n%.2000s", d.servers[0].name, s.name, diff)
		}
		d.checkReport(s.name, pipeline.Current(c.Records, *d.report.Place))
		missing, again := d.countGapsAndDuplicates(c, end)
		d.Say("%s: %d rows as in PostgreSQL; of %d changes %d are missing; %d came again under their keys", s.name, len(first), end.Position-d.followed.Position, missing, again)
	}
	w := tabwriter.NewWriter(d.t.Output(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "in all four, and in PostgreSQL\trows\tcents")
	for _, key := range slices.Sorted(maps.Keys(want)) {
		fmt.Fprintf(w, "%s\t%d\t%d\n", key, want[key].Rows, want[key].Cents)
	}
	testkit.NoError(d.t, w.Flush())
}

// countGapsAndDuplicates counts the positions without a record, and the records that were delivered more than once.
func (d *demo) countGapsAndDuplicates(c readback.Content, end pipeline.Place) (missing, again int) {
	seen := map[int64]string{}
	for _, r := range c.Records {
		text := fmt.Sprint(r.Table.Name, r.Values)
		if was, ok := seen[r.Position()]; ok && r.Position() > d.followed.Position {
			if again++; was != text {
				d.t.Errorf("one position has both %s and %s", was, text)
			}
		}
		seen[r.Position()] = text
	}
	for p := d.followed.Position + 1; p <= end.Position; p++ {
		if seen[p] == "" {
			missing++
		}
	}
	if missing > 0 {
		d.t.Errorf("%d changes are missing", missing)
	}
	return missing, again
}

type tables = map[string]map[string]pipeline.Record

func formatRows(all tables) map[string]string {
	out := map[string]string{}
	for table, rows := range all {
		for key, r := range rows {
			out[table+" "+key] = fmt.Sprint(r.Values[pipeline.Common:])
		}
	}
	return out
}

type sum struct{ Rows, Cents int64 }

func netCents(e pipeline.Record) int64 {
	total, _ := e.Value("items_total").(int64)
	off, _ := e.Value("discounts").(int64)
	return total - off
}

func eventsByUnit(all tables) map[any][]pipeline.Record {
	out := map[any][]pipeline.Record{}
	for _, e := range all["events"] {
		out[e.Value("unit_key")] = append(out[e.Value("unit_key")], e)
	}
	return out
}

// computeSums counts the rows of each table, and sums the events by experiment, treatment and type.
func computeSums(all tables) map[string]sum {
	out, events := map[string]sum{}, eventsByUnit(all)
	for table, rows := range all {
		out[table] = sum{Rows: int64(len(rows))}
	}
	for _, a := range all["assignments"] {
		for _, e := range events[a.Value("unit_key")] {
			key := fmt.Sprint("events of ", a.Value("experiment"), " ", a.Value("treatment"), " ", e.Value("type"))
			out[key] = sum{out[key].Rows + 1, out[key].Cents + netCents(e)}
		}
	}
	return out
}

// queryPrimarySums computes the same values as computeSums, from the primary's tables.
func (d *demo) queryPrimarySums(ctx context.Context) map[string]sum {
	primary, err := d.Primary(ctx)
	testkit.NoError(d.t, err)
	conn, err := d.Admin(ctx, primary)
	testkit.NoError(d.t, err)
	defer conn.Close(ctx)
	sql := `
SELECT concat_ws(' ', 'events of', x.key, t.key, e.type), count(*), coalesce(sum(e.items_total - coalesce(e.discounts, 0)), 0)
FROM public.assignment a JOIN public.event e USING (unit_key) JOIN public.run ON run.id = a.run_id
JOIN public.experiment x ON x.id = run.experiment_id JOIN public.treatment t ON t.experiment_id = x.id AND t.no = a.treatment GROUP BY 1`
	for name, table := range map[string]string{
		"definitions": "experiment_version", "targets": "target_version", "units": "unit", "sign_ins": "alias", "exclusions": "exclusion",
		"assignments": "assignment", "exposures": "exposure", "events": "event",
	} {
		sql += fmt.Sprintf(" UNION ALL SELECT '%s', count(*), 0 FROM public.%s", name, table)
	}
	rows, err := conn.Query(ctx, sql)
	testkit.NoError(d.t, err)
	out, key, s := map[string]sum{}, "", sum{}
	_, err = pgx.ForEachRow(rows, []any{&key, &s.Rows, &s.Cents}, func() error { out[key] = s; return nil })
	testkit.NoError(d.t, errors.Join(err, rows.Err()))
	return out
}

// checkReport recomputes the report's units and sales from a sink's rows at the report's offset.
func (d *demo) checkReport(sink string, all tables) {
	got, want, events := map[any]sum{}, map[any]sum{}, eventsByUnit(all)
	for key, x := range all["exposures"] {
		if x.Value("experiment") != d.report.Experiment {
			continue
		}
		treatment := all["assignments"][key].Value("treatment")
		s := sum{got[treatment].Rows + 1, got[treatment].Cents}
		for _, e := range events[x.Value("unit_key")] {
			if x.Value("exposed_at").(time.Time).Sub(e.Value("occurred_at").(time.Time)).Seconds() <= d.report.Tolerance {
				s.Cents += netCents(e)
			}
		}
		got[treatment] = s
	}
	for _, r := range d.report.Metrics[1].Results {
		if r.Units > 0 {
			want[r.Treatment] = sum{r.Units, int64(math.Round(r.Value.Value * float64(r.Units)))}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
		d.t.Errorf("units and sales at %v, -report +%s:\n%s", d.report.Place, sink, diff)
	}
}
