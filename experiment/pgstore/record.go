package pgstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/lostwrites"
)

// Record stores events, which must be valid, and returns one result per event, in order. Among events with the same ID,
// the first created is kept regardless of content, unless a later event has a more trusted sender. A server is more trusted than a
// browser, so a browser cannot use up the ID of a server's event. An event from before its unit's erasure is discarded, and
// is reported as a duplicate.
func (s *Store) Record(ctx context.Context, events []experiment.Event) ([]experiment.EventResult, error) {
	if len(events) == 0 {
		return []experiment.EventResult{}, nil
	}
	results, err := s.imports.RecordWithOrders(ctx, events, func(ctx context.Context, events []experiment.Event) ([]experiment.EventResult, error) {
		batch := tables.EventBatch{Events: events, ReceivedAt: s.timestamp()}
		if lostwrites.IsFromSQL(ctx) { // The mark applies to a whole transaction, so these events cannot join a group commit.
			results, err := s.writeEvents(ctx, []tables.EventBatch{batch}, true)
			return slices.Concat(results...), err
		}
		return s.events.submit(ctx, batch, len(events))
	})
	if err != nil {
		return nil, fmt.Errorf("record events: %w", err)
	}
	s.received.MarkEvents(events)
	return results, nil
}

func replaceEventsSQL() string { return tables.ReplaceEventsSQL + ` RETURNING old.id` }

// readOwnEventsSQL finds the events that an earlier attempt of the same insert has stored, by their arrival time. A retry can
// then still report these events as accepted.
const readOwnEventsSQL = `
SELECT id
FROM event
WHERE id = ANY ($1::uuid[]) AND received_at = ANY ($2::timestamptz[])`

func (s *Store) flushEvents(ctx context.Context, batches []tables.EventBatch) ([][]experiment.EventResult, error) {
	return s.writeEvents(ctx, batches, false)
}

// writeEvents stores the events and their units in one transaction and one round trip. Only duplicates need a second
// round trip.
func (s *Store) writeEvents(ctx context.Context, batches []tables.EventBatch, isFromSQL bool) ([][]experiment.EventResult, error) {
	columns := tables.NewEvents(batches)
	var accepted map[experiment.EventID]bool
	tries := 0
	err := s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		accepted = make(map[experiment.EventID]bool, len(columns.IDs))
		accept := func(r pgx.Rows) error {
			var id [16]byte
			_, err := pgx.ForEachRow(r, []any{&id}, func() error {
				accepted[id] = true
				return nil
			})
			return err
		}
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		if isFromSQL {
			b.Queue(tables.MarkFromSQL)
		}
		b.Queue(tables.ShareErasuresSQL)
		b.Queue(tables.InsertEventUnitsSQL, columns.UnitArgs()...)
		b.Queue(tables.InsertEventsSQL, columns.Args()...).Query(accept)
		b.Queue(tables.AwaitStandbysIfUnwrittenSQL)
		if tries++; tries > 1 {
			b.Queue(readOwnEventsSQL, columns.IDs, columns.Received).Query(accept)
		}
		if err := c.SendBatch(ctx, &b).Close(); err != nil || len(accepted) == len(columns.IDs) {
			return err
		}
		b = pgx.Batch{}
		b.Queue(tables.ByKeySQL)
		b.Queue(tables.ShareErasuresSQL)
		b.Queue(replaceEventsSQL(), columns.Args()...).Query(accept)
		b.Queue(tables.KeepEarliestEventsSQL, columns.Args()...)
		return c.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return nil, err
	}
	results := make([][]experiment.EventResult, len(batches))
	for i, r := range batches {
		for _, e := range r.Events {
			outcome := experiment.EventDuplicate
			if accepted[e.ID] && columns.Sender(e.ID) == tables.SenderOf(&e) {
				outcome = experiment.EventAccepted
				delete(accepted, e.ID) // Later events with this ID are duplicates.
			}
			results[i] = append(results[i], experiment.EventResult{ID: e.ID, Outcome: outcome})
		}
	}
	return results, nil
}
