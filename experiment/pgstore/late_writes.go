package pgstore

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/lostwrites/late"
)

// NewLateWriter returns the writer with which the recovery of lost writes stores rows that another primary has acknowledged.
func NewLateWriter(s *Store) late.Writer { return lateWriter{s} }

type lateWriter struct{ *Store }

func (w lateWriter) WriteAssignments(ctx context.Context, decisions []experiment.Decided) error {
	_, err := w.writeDecisionsWith(ctx, decisions, encodeStoredAttributes)
	return err
}

// encodeStoredAttributes keeps all attributes that another primary has stored, even if the experiment no longer keeps them.
func encodeStoredAttributes(_ *experiment.Snapshot, g experiment.Given) string {
	if g.Attributes == nil || len(*g.Attributes) == 0 {
		return ""
	}
	text, _ := json.Marshal(g.Attributes) // The values were decoded from JSON.
	return string(text)
}

func (w lateWriter) WriteExposures(ctx context.Context, exposures []late.Exposure) error {
	rows := make([]exposureRow, len(exposures))
	for i, x := range exposures {
		rows[i] = exposureRow{rowKey: rowKey{x.AssignmentKey, x.RunID}, reportedKey: x.ReportedKey, at: x.At, trustedAt: x.At, isTrusted: true}
	}
	_, err := writeExposures(ctx, w.db, rows)
	return err
}

func (w lateWriter) WriteEvents(ctx context.Context, received []late.Event) error {
	events, byID := make([]experiment.Event, len(received)), make(map[experiment.EventID]late.Event, len(received))
	for i, e := range received {
		events[i], byID[e.ID] = e.Event, e
	}
	_, err := w.imports.RecordWithOrders(ctx, events, func(ctx context.Context, events []experiment.Event) ([]experiment.EventResult, error) {
		batches := make([]tables.EventBatch, len(events))
		for i, e := range events {
			batches[i] = tables.EventBatch{Events: events[i : i+1], ReceivedAt: byID[e.ID].ReceivedAt, IsImported: byID[e.ID].IsImported}
		}
		results, err := w.flushEvents(ctx, batches)
		return slices.Concat(results...), err
	})
	w.received.MarkEvents(slices.DeleteFunc(events, func(e experiment.Event) bool { return e.Type[0] == '(' })) // A voided event has no valid type.
	return err
}
