package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/months"
)

// newPartitionedShop returns a service with a running experiment, whose events of three months are in three partitions.
func newPartitionedShop(t *testing.T) *archiveFixture {
	t.Helper()
	s := newArchiveFixture(t)
	s.startExperiment(t, "button", ago(3).AddDate(0, 0, 16), everyMetric()...)
	for i, next := range []string{"event_1", "event_2", "event_3"} {
		s.importEvents(t, ago(3-i), 27)
		if i == 1 { // The largest partition is not the table event.
			s.exec(t, `
INSERT INTO event_intake (id, unit_key, type, occurred_at, received_at)
SELECT gen_random_uuid(), gen_random_uuid(), 'view', $1, now() FROM generate_series(1, 30000)`, ago(2))
		}
		s.exec(t, `SELECT start_event_partition($1)`, next)
	}
	return s
}

func (s *archiveFixture) expectOutput(t *testing.T, stdin, command, want string) string {
	t.Helper()
	out, err := s.run(t.Context(), stdin, strings.Fields(command)...)
	if err != nil {
		out += err.Error()
	}
	if !strings.Contains(out, want) {
		t.Fatalf("xpd %s printed\n%s\nwant %q", command, out, want)
	}
	return out
}

// dropBusyPartitions drops the empty partitions that the columnar copy was reading at the first attempt, as the task
// event_partitions does in a daemon.
func (s *archiveFixture) dropBusyPartitions(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := poll.Until(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		result, err := report.Archive{DB: pgtest.DB{Pool: s.pool}}.Reclaim(ctx)
		return result.PendingBytes == 0, err
	})
	if err != nil {
		t.Fatalf("drop the empty partitions: %v", err)
	}
}

func TestArchive_dropsPartitions(t *testing.T) {
	t.Parallel()
	s := newPartitionedShop(t)
	s.moveExperiment(t, "button", experiment.StateStopped)
	s.exec(t, `CREATE TABLE original AS SELECT * FROM event`)
	before := s.readReport(t, false)
	var stdout, stderr strings.Builder
	args := []string{"archive", "--yes", "--before", months.Name(ago(1)), s.archiveDir, "--server", s.url}
	switch err := run(t.Context(), args, command.Streams{In: strings.NewReader(""), Out: &stdout, Err: &stderr}); {
	case err != nil:
		t.Fatal(err)
	case strings.Contains(stderr.String(), "of empty partitions are in use"):
		s.dropBusyPartitions(t)
	case !strings.Contains(stdout.String(), "MB on each node"):
		t.Errorf("the output does not state the freed space:\n%s", &stdout)
	}
	if out := s.expectOutput(t, "", "retention", "event_2"); strings.Contains(out, "event_1") {
		t.Errorf("the empty partition is still listed:\n%s", out)
	}
	if diff := cmp.Diff(before, s.readReport(t, true), cmp.Comparer(sameTime)); diff != "" {
		t.Errorf("the report has changed (-before +after):\n%s", diff)
	}
	for range 2 {
		s.expectOutput(t, "", "import archived "+s.archiveDir+"/events-"+months.Name(ago(3))+".csv.gz "+s.archiveDir+"/events-"+months.Name(ago(2))+".csv.gz", "")
		s.exec(t, `SELECT start_event_partition('event_4') WHERE to_regclass('event_4') IS NULL`)
	}
	if n := s.count(t, `SELECT count(*) FROM ((TABLE event EXCEPT ALL TABLE original) UNION ALL (TABLE original EXCEPT ALL TABLE event)) other`); n != 0 {
		t.Errorf("%d events differ after the restore", n)
	}
}

func TestArchive_isNamedInExports(t *testing.T) {
	t.Parallel()
	s := newArchiveFixture(t)
	s.importEvents(t, ago(3), 3)
	s.expectOutput(t, "", "archive --yes --before "+months.Name(ago(1))+" "+s.archiveDir, "were removed")
	for path, want := range map[string]bool{
		"units/user/ann/data": true, "export/events": true, "export/events?from=" + ago(1).Format(time.RFC3339): false,
		"series?format=csv&from=" + ago(3).Format(time.DateOnly): true,
	} {
		resp, err := http.Get(s.url + "/v1/" + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		got := resp.Header.Get("Xpd-Missing-Months") + resp.Header.Get("Xpd-Warning")
		if strings.HasPrefix(path, "units") {
			got = string(body)
		}
		if err != nil || resp.StatusCode != http.StatusOK || strings.Contains(got, months.Name(ago(3))) != want {
			t.Errorf("%s returned %s, %q, %v; want the archived month: %t", path, resp.Status, got, err, want)
		}
	}
}

func TestArchive_keepsTheFileOfReimportedEvents(t *testing.T) {
	t.Parallel()
	s := newArchiveFixture(t)
	s.importEvents(t, ago(3), 3)
	s.exec(t, `CREATE TABLE reimported AS TABLE event; UPDATE reimported SET properties = NULL, received_at = now()`)
	command := "archive --yes --before " + months.Name(ago(1)) + " " + s.archiveDir
	s.expectOutput(t, "", command, "were removed")
	s.exec(t, `INSERT INTO event TABLE reimported`)
	s.expectOutput(t, "", command, months.Name(ago(3))+"-2.csv.gz")
}

func TestRetention_showsAFailure(t *testing.T) {
	t.Parallel()
	s := newArchiveFixture(t)
	s.importEvents(t, ago(5), 3)
	s.exec(t, `CREATE TABLE my_note (e uuid REFERENCES event (id)); INSERT INTO my_note SELECT id FROM event LIMIT 1`)
	expirer := &report.Expirer{
		Archive: report.Archive{DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Past: s.Store, Now: time.Now},
		Sinks:   func(context.Context) (pipeline.Sinks, error) { return pipeline.Sinks{}, nil }, Logger: slog.New(slog.DiscardHandler),
	}
	s.expectOutput(t, "", "retention set 2 --yes", "in the background")
	for range 2 {
		if err := expirer.Step(t.Context()); err == nil {
			t.Fatal("the step succeeded, so pgctl doctor would not report the task")
		}
		s.expectOutput(t, "", "retention", "my_note reference them: delete those rows, or drop the foreign key my_note_e_fkey")
	}
	s.exec(t, `DELETE FROM my_note`)
	if err := expirer.Step(t.Context()); err != nil {
		t.Fatal(err)
	}
	if out := s.expectOutput(t, "", "retention --json", "deleted_before"); strings.Contains(out, `"error"`) {
		t.Errorf("the error is still shown:\n%s", out)
	}
}

func TestRetention(t *testing.T) {
	t.Parallel()
	s := newPartitionedShop(t)
	s.importEvents(t, ago(5), 3)
	var sinks pipeline.Sinks
	expirer := &report.Expirer{
		Archive: report.Archive{DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Past: s.Store, Now: time.Now},
		Sinks:   func(context.Context) (pipeline.Sinks, error) { return sinks, nil }, Logger: slog.New(slog.DiscardHandler),
	}
	// step runs the task, and checks that the oldest event is from the given number of months ago.
	step := func(oldest int, status string) {
		t.Helper()
		if err := expirer.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
		if s.count(t, `SELECT (date_trunc('month', min(occurred_at), 'UTC') = $1)::int FROM event`, ago(oldest)) != 1 {
			t.Fatalf("the oldest event is not from %s", months.Name(ago(oldest)))
		}
		s.expectOutput(t, "", "retention", status)
	}
	s.expectOutput(t, "", "retention set 0 --yes", "xpd retention off")
	s.expectOutput(t, "n\n", "retention set 1", "was not changed")
	s.expectOutput(t, "y\n", "retention set 1 --json", "add --yes")
	s.expectOutput(t, "", "retention set 1 --dry-run", "from before "+months.Name(ago(1)))
	s.expectOutput(t, "", "retention set 1 --dry-run", "button has not stopped: xpd keeps the events since "+months.Name(ago(3)))
	expired := s.count(t, `SELECT count(*) FROM event WHERE occurred_at < $1`, ago(4))
	s.expectOutput(t, "", "retention set 1 --dry-run --json", fmt.Sprintf(`"events": %d,`, expired))
	step(5, "retention is off")

	s.expectOutput(t, "y\n", "retention set 1", "in the background")
	sinks.Sinks = []pipeline.Status{{Sink: pipeline.Sink{Name: "lake"}, Copying: "units"}}
	step(5, "sink lake is backfilling")
	sinks.Sinks[0].Copying = ""
	step(3, "experiment button is running and needs the events since "+months.Name(ago(3)))

	s.moveExperiment(t, "button", experiment.StateStopped)
	s.expectOutput(t, "n\n", "retention set 1", "button is stopped: its report stays available")
	s.expectOutput(t, "", "retention set 1 --dry-run", "cannot compute:\n  - breakdowns")
	before, kept := s.readReport(t, false), s.count(t, `SELECT count(*) FROM event WHERE occurred_at >= $1`, ago(1))
	step(1, "the events from before "+months.Name(ago(1))+" have been deleted")
	s.dropBusyPartitions(t)
	if n := s.count(t, `SELECT count(*) FROM event`); n != kept || s.count(t, `SELECT count(to_regclass('event_1'))`) != 0 {
		t.Errorf("%d events are left, want %d, or the empty partition was not dropped", n, kept)
	}
	if diff := cmp.Diff(before, s.readReport(t, true), cmp.Comparer(sameTime)); diff != "" {
		t.Errorf("the report has changed (-before +after):\n%s", diff)
	}

	s.expectOutput(t, "", "retention off", "keeps all events")
	s.importEvents(t, ago(4), 1)
	step(4, "retention is off")
}
