package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/importcmd"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	reportapi "github.com/xpd-platform/xpd/report/httpapi"
)

// shop is a fake service that records imports, and has a report for one experiment.
type shop struct {
	reportapi.Service // Only ReportWith is implemented.

	assignments     []experiment.AssignmentImport
	events          []experiment.Event
	lastSeriesQuery content.SeriesQuery
}

func (s *shop) ImportAssignments(_ context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	if in.Experiment != "gate" {
		return experiment.ImportResult{}, &experiment.InvalidError{Field: "experiment", Reason: "does not exist"}
	}
	s.assignments = append(s.assignments, in)
	return experiment.ImportResult{Inserted: len(in.Rows)}, nil
}

func (s *shop) ImportEvents(_ context.Context, events []experiment.Event) (experiment.ImportResult, error) {
	s.events = append(s.events, events...)
	return experiment.ImportResult{Inserted: len(events)}, nil
}

func (s *shop) ReportWith(_ context.Context, key string, _ report.Settings) (report.Report, error) {
	if key != "gate" {
		return report.Report{}, experiment.ErrNotFound
	}
	return report.Report{Experiment: key, Run: 2, State: experiment.StateStopped, StartedAt: time.Unix(0, 0).UTC()}, nil
}

// runAt runs an xpd command against an HTTP API that is backed by s.
func runAt(t *testing.T, s *shop, stdin string, args ...string) (stdout string, err error) {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	guard := access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()}) // requires no token
	server := httptest.NewServer(httpapi.New(httpapi.Options{
		Importer: s, Guard: guard, Metrics: http.NotFoundHandler(), Logger: logger, Registry: prometheus.NewRegistry(),
		Tables: []route.Table{reportapi.Table(reportapi.Options{Reports: s, Guard: guard, Logger: logger})},
	}))
	defer server.Close()
	var out, trouble bytes.Buffer
	err = run(t.Context(), append(args, "--server", server.URL), command.Streams{In: strings.NewReader(stdin), Out: &out, Err: &trouble})
	return out.String(), err
}

func writeInputFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "in.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestImportAssignments(t *testing.T) {
	t.Parallel()
	path := writeInputFile(t, "id,arm,at\n1,blue,2026-01-02T03:04:05Z\n2,green,yesterday\n3,green,2026-01-02T03:04:05+01:00\n")
	s := &shop{}
	args := []string{
		"import", "assignments", path, "--experiment", "gate", "--unit-type", "device",
		"--unit-column", "id", "--treatment-column", "arm", "--assigned-at-column", "at", "--no-exposure",
	}
	out, err := runAt(t, s, "", args...)
	if exit, ok := errors.AsType[command.ExitError](err); !ok || exit.Code != 3 {
		t.Errorf("run() = %v, want exit code 3 for a rejected line", err)
	}
	want := "3 lines: 2 assignments stored, 0 already existed\n1 lines were rejected: see " + path + ".rejects.csv for the lines and the reasons\n"
	if diff := cmp.Diff(want, out); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
	rejects, err := os.ReadFile(path + ".rejects.csv")
	if err != nil || !strings.Contains(string(rejects), "3,at must be a time") {
		t.Errorf("rejects = %q, %v", rejects, err)
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	device := func(id string) experiment.Unit { return experiment.Unit{Type: "device", ID: id} }
	batches := []experiment.AssignmentImport{{Experiment: "gate", UnitType: "device", Rows: []experiment.ImportedAssignment{
		{Unit: device("1"), Treatment: "blue", At: at}, {Unit: device("3"), Treatment: "green", At: at.Add(-time.Hour)},
	}}}
	if diff := cmp.Diff(batches, s.assignments); diff != "" {
		t.Errorf("stored (-want +got):\n%s", diff)
	}
}

func TestImportEvents_stdin(t *testing.T) {
	t.Parallel()
	s := &shop{}
	out, err := runAt(t, s, "id,won,total\n1,1,250\n2,0,\n", "import", "events", "-", "--json", "--rejects", filepath.Join(t.TempDir(), "rejects.csv"),
		"--unit-column", "id", "--event", "won=won:bool", "--items-total-column", "total", "--currency", "EUR", "--occurred-at", "2026-01-02T03:04:05Z")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(`{"lines":2,"rejected":0,"inserted":2,"present":0}`+"\n", out); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
	if len(s.events) != 2 || s.events[0].Type != "won" || *s.events[1].ItemsTotal != 250 || s.events[1].OccurredAt.Year() != 2026 {
		t.Errorf("stored %+v", s.events)
	}
}

func TestImportEvents_dryRunAsJSON(t *testing.T) {
	t.Parallel()
	const log = "a,paid,19.99\na,refunded,5.00\nb,renewed,1.50\nb,upgraded,2.50\n,paid,1.00\n"
	out, err := runAt(t, &shop{}, log, "import", "events", "-", "--dry-run", "--json", "--column-names", "user,event,amount", "--unit-column", "user",
		"--type-column", "event", "--items-total-column", "amount", "--currency", "EUR", "--purchase-type", "paid,renewed", "--refund-type", "refunded")
	if exit, ok := errors.AsType[command.ExitError](err); !ok || exit.Code != command.ExitRejected {
		t.Errorf("run() = %v, want the exit code for a rejected line", err)
	}
	var got importcmd.DryRunResult
	if err := json.Unmarshal([]byte(out), &got); err != nil || got.Lines != 5 || got.Rejected != 1 || len(got.Preview) != 5 {
		t.Fatalf("the output is %s: %v", out, err)
	}
	for _, want := range []string{"a: purchase of -5.00 EUR", "b: purchase of 1.50 EUR", "ignored 1 value in column amount", "(upgraded)"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestImportArchived_truncatedFile(t *testing.T) {
	t.Parallel()
	_, err := runAt(t, &shop{}, "", "import", "archived", writeInputFile(t, "\x1f\x8b\x08"))
	if err == nil || !strings.Contains(err.Error(), "is truncated or damaged") || strings.Contains(err.Error(), "again") {
		t.Errorf("got %v, want the cause, and no advice to try again", err)
	}
}

func TestImport_fails(t *testing.T) {
	t.Parallel()
	path := writeInputFile(t, "id,arm\n1,blue\n")
	tests := []struct {
		name string
		args []string
		want string
	}{
		{"no such column", []string{"assignments", path, "--experiment", "gate", "--unit-column", "user", "--treatment-column", "arm"}, `the column "user" does not exist; the columns are: id, arm`},
		{"no such experiment", []string{"assignments", path, "--experiment", "none", "--unit-column", "id", "--treatment-column", "arm"}, "experiment: does not exist"},
		{"no such file", []string{"events", path + "x", "--unit-column", "id", "--event", "a=arm"}, "no such file"},
		{"nothing to import", []string{"events", path, "--unit-column", "id"}, "columns that hold events (--event"},
		{"two times", []string{"events", path, "--unit-column", "id", "--event", "a=arm", "--occurred-at-column", "arm", "--occurred-at", "2026-01-02T03:04:05Z"}, "can't be used together"},
		{"no event column", []string{"events", path, "--unit-column", "id", "--event", "arm"}, `--event: "arm" must have the form TYPE=COLUMN`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, err := runAt(t, &shop{}, "", append([]string{"import"}, tt.args...)...)
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("run() = %v, want …%s…", err, tt.want)
			}
		})
	}
}

func TestReport(t *testing.T) {
	t.Parallel()
	out, err := runAt(t, &shop{}, "", "report", "gate")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(out, "gate\nrun 2, stopped, started 1970-01-01 00:00 UTC\n") {
		t.Errorf("output = %s", out)
	}
	if out, err = runAt(t, &shop{}, "", "report", "gate", "--json"); err != nil {
		t.Fatal(err)
	}
	var r report.Report
	if err := json.Unmarshal([]byte(out), &r); err != nil || r.Run != 2 {
		t.Errorf("--json printed %s (%v)", out, err)
	}
	if _, err := runAt(t, &shop{}, "", "report", "none"); err == nil || !strings.Contains(err.Error(), "404") {
		t.Errorf("report on an unknown experiment = %v, want a 404", err)
	}
}
