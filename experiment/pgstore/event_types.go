package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// eventTypesSQL returns the event types, and whether the list is complete. No index covers the type, so the query reads at
// most $1 events and adds the types that PostgreSQL's statistics know to be frequent. If the sample is incomplete, it also adds
// the received types. It omits the types in parentheses, which mark voided events.
const eventTypesSQL = `
WITH sample AS (SELECT type, count(*) AS events FROM (SELECT type FROM event LIMIT $1) limited GROUP BY type)
SELECT ARRAY(
	SELECT type FROM (
		SELECT type FROM sample
		UNION
		SELECT unnest(most_common_vals::text::text[]) FROM pg_stats WHERE schemaname = current_schema() AND tablename = 'event' AND attname = 'type'
		UNION
		SELECT name FROM received_name WHERE kind = 'event' AND (SELECT sum(events) FROM sample) >= $1
	) known
	WHERE type NOT LIKE '(%'
	ORDER BY type
), (SELECT coalesce(sum(events), 0) < $1 FROM sample)`

// eventTypesSample limits the number of events that EventTypes reads.
const eventTypesSample = 500_000

// EventTypes returns the types of the stored events.
func (s *Store) EventTypes(ctx context.Context) (types experiment.EventTypes, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, eventTypesSQL, eventTypesSample).Scan(&types.Types, &types.Complete)
	})
	if err != nil {
		return types, fmt.Errorf("list event types: %w", err)
	}
	return types, nil
}

// ReceivedNames returns the event types and attribute names that have arrived at any node. A new name appears within about a second.
func (s *Store) ReceivedNames(ctx context.Context) (experiment.ReceivedNames, error) {
	return s.received.List(ctx)
}
