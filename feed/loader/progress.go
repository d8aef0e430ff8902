package loader

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// progressEvery is the shortest time between two stored updates of a run's page count.
const progressEvery = time.Second

// recordPages returns a function that stores how much of a paginated response the run has fetched.
func (r *run) recordPages(ctx context.Context) func(pages, rows int) {
	var recorded time.Time
	return func(pages, rows int) {
		if time.Since(recorded) < progressEvery {
			return
		}
		// Progress is only informational. If the database is unavailable, the run fails when it stores its rows.
		_ = r.writeState(ctx, func(_ context.Context, _ pgx.Tx, st *state) error {
			if st.Running != nil {
				st.Running.FetchedPages, st.Running.FetchedRows = pages, rows
			}
			return nil
		})
		recorded = time.Now()
	}
}
