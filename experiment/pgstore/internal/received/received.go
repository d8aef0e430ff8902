// Package received records which event types and attribute names have arrived, and when. It never stores attribute values.
//
// Requests only mark names in memory, and Store.Run writes the marked names in batches. The list is advisory: a crash or a
// failover can lose the latest marks, which return when the names arrive again.
package received

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	flushInterval = time.Second
	resolution    = time.Minute // how often a node updates the last-seen time of a name that keeps arriving
)

// The values of the column received_name.kind.
const (
	kindEvent     = "event"
	kindAttribute = "attribute"
)

// Store records and lists the received names. It is safe for concurrent use.
type Store struct {
	DB     pgtx.DB
	Now    func() time.Time
	Logger *slog.Logger

	events, attributes tracker
}

// MarkEvents notes the types of events. For recently stored names, it neither locks nor allocates.
func (s *Store) MarkEvents(events []experiment.Event) {
	for i := range events {
		s.events.mark(events[i].Type, nil)
	}
}

// MarkAttributes notes the names and value types of a request's attributes. For recently stored names, it neither locks nor allocates.
func (s *Store) MarkAttributes(attributes map[string]any) {
	for name, value := range attributes {
		s.attributes.mark(name, value)
	}
}

// MarkUnitAttributes is MarkAttributes for the rows of a feed. It skips the attributes that a row deletes.
func (s *Store) MarkUnitAttributes(rows []experiment.UnitAttributes) {
	for _, row := range rows {
		for name, value := range row.Values {
			if v := value.Any(); v != nil {
				s.attributes.mark(name, v)
			}
		}
	}
}

// Run stores the marked names in batches, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	resetAt := s.Now()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.Tick(flushInterval):
		}
		if now := s.Now(); now.Sub(resetAt).Abs() >= resolution {
			resetAt = now
			s.events.reset()
			s.attributes.reset()
		}
		if err := s.flush(ctx); err != nil {
			s.Logger.DebugContext(ctx, "cannot store the received event types and attribute names; retrying", "error", err)
		}
	}
}

// upsertSQL locks the rows in key order, so that concurrent nodes cannot deadlock.
const upsertSQL = `
INSERT INTO received_name AS r (kind, name, value_type, seen_at)
SELECT $1, name, value_type, $4 FROM unnest($2::text[], $3::text[]) marked (name, value_type) ORDER BY name
ON CONFLICT (kind, name) DO UPDATE SET value_type = excluded.value_type, seen_at = greatest(r.seen_at, excluded.seen_at)`

// trimSQL keeps the $2 most recently seen names. It skips the rows that another node is updating, because waiting could deadlock.
const trimSQL = `
DELETE FROM received_name WHERE kind = $1 AND name IN (
	SELECT name FROM received_name
	WHERE kind = $1 AND name IN (SELECT name FROM received_name WHERE kind = $1 ORDER BY seen_at DESC NULLS LAST, name OFFSET $2)
	FOR UPDATE SKIP LOCKED)`

// flush stores the pending names of both kinds.
func (s *Store) flush(ctx context.Context) error {
	if err := s.flushKind(ctx, kindEvent, &s.events); err != nil {
		return err
	}
	return s.flushKind(ctx, kindAttribute, &s.attributes)
}

func (s *Store) flushKind(ctx context.Context, kind string, t *tracker) error {
	pending := t.listPending()
	if len(pending) == 0 {
		return nil
	}
	var names, valueTypes []string
	for name, valueType := range pending {
		names, valueTypes = append(names, name), append(valueTypes, string(valueType))
	}
	now := s.Now()
	err := pgtx.Write(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) error {
		// Nothing is acknowledged to a client, so the commit does not occupy a connection while it waits for standbys.
		if _, err := tx.Exec(ctx, `SET LOCAL synchronous_commit = local`); err != nil {
			return err
		}
		// The statements are too rare to be worth preparing on every connection of the pool.
		if _, err := tx.Exec(ctx, upsertSQL, pgx.QueryExecModeExec, kind, names, valueTypes, now); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, trimSQL, pgx.QueryExecModeExec, kind, maxNames)
		return err
	})
	if err == nil {
		t.confirm(pending)
	}
	return err
}

const listSQL = `
SELECT name, value_type, seen_at
FROM (SELECT * FROM received_name WHERE kind = $1 ORDER BY seen_at DESC NULLS LAST, name LIMIT $2) recent
ORDER BY name COLLATE "C"`

// List returns the names that all nodes have stored.
func (s *Store) List(ctx context.Context) (names experiment.ReceivedNames, err error) {
	err = s.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		if names.Events, err = listKind(ctx, c, kindEvent); err == nil {
			names.Attributes, err = listKind(ctx, c, kindAttribute)
		}
		return err
	})
	if err != nil {
		return names, fmt.Errorf("list the received event types and attribute names: %w", err)
	}
	return names, nil
}

func listKind(ctx context.Context, c *pgx.Conn, kind string) ([]experiment.ReceivedName, error) {
	rows, err := c.Query(ctx, listSQL, kind, maxNames)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (n experiment.ReceivedName, err error) {
		var seenAt *time.Time
		if err = row.Scan(&n.Name, &n.Type, &seenAt); seenAt != nil {
			n.LastSeenAt = seenAt.UTC()
		}
		return n, err
	})
}
