package imports

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/inputs"
)

// storeFunc stores the rows of an import in a transaction.
type storeFunc = func(context.Context, pgx.Tx) (experiment.ImportResult, error)

// outdatingResults returns a function that calls store, which stores events, and then marks the affected results as outdated.
func outdatingResults(events []experiment.Event, store storeFunc) storeFunc {
	return func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		result, err := store(ctx, tx)
		if err != nil || len(events) == 0 {
			return result, err
		}
		if isAllNew := result.Present == 0 && result.Corrected == 0 && result.Moved == 0; !isAllNew {
			return result, inputs.RecordEvents(ctx, tx)
		}
		return result, inputs.RecordEventsSince(ctx, tx, findEarliestTime(events))
	}
}

// findEarliestTime returns the earliest time at which one of the events can take effect. events must not be empty.
func findEarliestTime(events []experiment.Event) time.Time {
	earliest := events[0].OccurredAt
	for i := range events {
		for _, at := range [...]time.Time{events[i].OccurredAt, events[i].ChangedAt} {
			if !at.IsZero() && at.Before(earliest) {
				earliest = at
			}
		}
	}
	return earliest
}
