package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
)

// importer is a fake that records imports. It rejects assignments of the unit "bad" and imports into the experiment
// "draft".
type importer struct {
	assignments []experiment.AssignmentImport
	events      []experiment.Event
}

func (m *importer) ImportAssignments(_ context.Context, in experiment.AssignmentImport) (r experiment.ImportResult, _ error) {
	if in.Experiment == "draft" {
		return r, fmt.Errorf("import: %w", &experiment.InvalidError{Field: "experiment", Reason: "has not run yet"})
	}
	m.assignments = append(m.assignments, in)
	for i, row := range in.Rows {
		if row.Unit.ID == "bad" {
			r.Rejected = append(r.Rejected, experiment.Rejection{Row: i, Reason: "conflict"})
		} else {
			r.Inserted++
		}
	}
	return r, nil
}

func (m *importer) ImportEvents(_ context.Context, events []experiment.Event) (experiment.ImportResult, error) {
	m.events = append(m.events, events...)
	return experiment.ImportResult{Inserted: 1, Present: len(events) - 1}, nil
}

func newImportAPI(t *testing.T) (*api, *importer) {
	t.Helper()
	m := &importer{}
	return newAPI(t, func(o *httpapi.Options) {
		o.Importer = m
	}), m
}

func TestImportAssignments(t *testing.T) {
	t.Parallel()
	a, m := newImportAPI(t)
	at := clock().Add(-time.Hour)
	got, err := a.client.ImportAssignments(t.Context(), client.AssignmentImport{
		Experiment: "gate", UnitType: "user", Exposed: true,
		Rows: []client.ImportedAssignment{
			{Unit: "1", Treatment: "blue", AssignedAt: at},
			{Unit: "", Treatment: "blue"},
			{Unit: "bad", Treatment: "blue"},
			{Unit: "2", Treatment: "No such key!"},
			{Unit: "3", Treatment: "blue", AssignedAt: clock().Add(time.Hour)},
			{Unit: "4", Treatment: "blue"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := client.ImportResult{Inserted: 2, Rejected: []client.RejectedImport{
		{Row: 1, Reason: "unit.id: must not be empty"},
		{Row: 3, Reason: "treatment: must contain only a-z, 0-9, _ and -"},
		{Row: 4, Reason: "assigned_at: is more than 5m0s in the future"},
		{Row: 2, Reason: "conflict"},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
	wantRows := []experiment.ImportedAssignment{
		{Unit: experiment.Unit{Type: "user", ID: "1"}, Treatment: "blue", At: at},
		{Unit: experiment.Unit{Type: "user", ID: "bad"}, Treatment: "blue"},
		{Unit: experiment.Unit{Type: "user", ID: "4"}, Treatment: "blue"},
	}
	if diff := cmp.Diff([]experiment.AssignmentImport{{Experiment: "gate", UnitType: "user", Exposed: true, Rows: wantRows}}, m.assignments); diff != "" {
		t.Errorf("imports that the store received (-want +got):\n%s", diff)
	}
}

func TestImportEvents(t *testing.T) {
	t.Parallel()
	a, m := newImportAPI(t)
	const id = "0195a0f4-6c3e-7b1a-9f55-0123456789ab"
	total, discounts := int64(1), int64(-1)
	got, err := a.client.ImportEvents(t.Context(), client.EventImport{UnitType: "user", Rows: []client.ImportedEvent{
		{ID: id, Unit: "1", Type: "seen"},
		{ID: "1", Unit: "1", Type: "seen"},
		{ID: id, Unit: "1", Type: "purchase", ItemsTotal: &total, Discounts: &discounts, Currency: "EUR"},
		{ID: id, Unit: "2", Type: "seen", OccurredAt: clock().Add(-time.Hour)},
	}})
	if err != nil {
		t.Fatal(err)
	}
	want := client.ImportResult{Inserted: 1, Present: 1, Rejected: []client.RejectedImport{
		{Row: 1, Reason: "id: must be a UUID"}, {Row: 2, Reason: "discounts: must not be negative, except in a refund"},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
	if len(m.events) != 2 || !m.events[0].OccurredAt.Equal(clock()) || !m.events[1].OccurredAt.Equal(clock().Add(-time.Hour)) {
		t.Errorf("events = %+v, want the first one now and the other an hour ago", m.events)
	}
}

// loader extends importer with the methods for the parts of a large import.
type loader struct{ *importer }

func (l loader) LoadAssignments(ctx context.Context, _ experiment.ImportPart, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	return l.ImportAssignments(ctx, in)
}

func (l loader) LoadEvents(ctx context.Context, _ experiment.ImportPart, events []experiment.Event) (experiment.ImportResult, error) {
	return l.ImportEvents(ctx, events)
}

// TestImportEvents_properties sends the same rows as a batch and as a part of a large import.
func TestImportEvents_properties(t *testing.T) {
	t.Parallel()
	m := &importer{}
	a := newAPI(t, func(o *httpapi.Options) {
		o.Importer = loader{m}
	})
	const id = "0195a0f4-6c3e-7b1a-9f55-0123456789ab"
	properties := map[string]experiment.Value{"device": experiment.StringValue("a\"<ä>"), "items": experiment.IntValue(3), "rate": experiment.FloatValue(3)}
	batch := client.EventImport{UnitType: "user", Rows: []client.ImportedEvent{
		{ID: id, Unit: "1", Type: "seen", Properties: properties},
		{ID: id, Unit: "2", Type: "seen"},
		{ID: id, Unit: "3", Type: "seen", Properties: map[string]experiment.Value{"device": experiment.StringValue("a\tb")}},
	}}
	for name, send := range map[string]func() (client.ImportResult, error){
		"batch": func() (client.ImportResult, error) { return a.client.ImportEvents(t.Context(), batch) },
		"part": func() (client.ImportResult, error) {
			return a.client.LoadEvents(t.Context(), client.ImportPart{Import: id, No: 1}, batch)
		},
	} {
		m.events = nil
		got, err := send()
		if err != nil {
			t.Fatal(err)
		}
		want := []string{"properties.device: is ignored: must not contain control characters"}
		if diff := cmp.Diff(want, got.Warnings); diff != "" {
			t.Errorf("%s: warnings (-want +got):\n%s", name, diff)
		}
		if len(m.events) != 3 || m.events[1].Properties != nil || m.events[2].Properties != nil {
			t.Fatalf("%s: the store was given %+v", name, m.events)
		}
		if diff := cmp.Diff(properties, m.events[0].Properties); diff != "" {
			t.Errorf("%s: properties (-want +got):\n%s", name, diff)
		}
	}
}

func TestImport_refused(t *testing.T) {
	t.Parallel()
	a, m := newImportAPI(t)
	row := client.ImportedAssignment{Unit: "1", Treatment: "blue"}
	tests := []struct {
		name       string
		batch      client.AssignmentImport
		wantStatus int
		wantField  string
	}{
		{"no experiment", client.AssignmentImport{Rows: []client.ImportedAssignment{row}}, http.StatusUnprocessableEntity, "experiment"},
		{"a draft", client.AssignmentImport{Experiment: "draft", UnitType: "user", Rows: []client.ImportedAssignment{row}}, http.StatusUnprocessableEntity, "experiment"},
		{"no rows", client.AssignmentImport{Experiment: "gate", UnitType: "user"}, http.StatusUnprocessableEntity, "rows"},
		{"too many rows", client.AssignmentImport{Experiment: "gate", UnitType: "user", Rows: make([]client.ImportedAssignment, client.MaxImportRows+1)}, http.StatusUnprocessableEntity, "rows"},
		{"too large", client.AssignmentImport{Experiment: strings.Repeat("x", client.MaxImportBytes), UnitType: "user"}, http.StatusRequestEntityTooLarge, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, err := a.client.ImportAssignments(t.Context(), tt.batch)
			p, ok := errors.AsType[*client.Problem](err)
			if !ok || p.Status != tt.wantStatus || p.Field != tt.wantField {
				t.Errorf("import = %v, want %d at field %q", err, tt.wantStatus, tt.wantField)
			}
		})
	}
	if len(m.assignments) > 0 {
		t.Error("the rejected import stored rows")
	}
}
