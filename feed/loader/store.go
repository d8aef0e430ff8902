package loader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/internal/pgsource"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// maxFeeds limits the number of feeds in a cluster.
const maxFeeds = 200

// ErrNoFeed means that no feed has the given name.
var ErrNoFeed = errors.New("no feed has that name: xpd feed list shows the existing feeds")

// Store reads and changes feeds, on any node. An invalid request returns an *experiment.InvalidError.
type Store struct {
	DB  pgstore.DB
	Now func() time.Time
	// Forbidden returns the directories that no feed may read, besides those of the operating system. It may be nil.
	Forbidden func() []string

	// Only CompareOrders needs these fields, which mean the same as in Options.
	Open    func(source.Options) (Source, error)
	TempDir string
}

// newInvalidError returns the error for an invalid request. The API puts "the feed " before the reason, so format starts with a verb.
func newInvalidError(format string, args ...any) error {
	return &experiment.InvalidError{Field: "feed", Reason: fmt.Sprintf(format, args...)}
}

// feedRow is a row of the table feed.
type feedRow struct {
	ID         int32
	Name, Text string
	State      state
}

// editFeed locks a feed's row, applies change and writes the row. It writes even if nothing has changed, so that the
// commit always waits for the standbys. Otherwise a retry could report success for an earlier attempt that only the primary has.
func editFeed(ctx context.Context, tx pgx.Tx, name string, change func(*feedRow) error) error {
	r := feedRow{Name: name}
	err := tx.QueryRow(ctx, `SELECT id, text, state FROM feed WHERE name = $1 FOR NO KEY UPDATE`, name).Scan(&r.ID, &r.Text, &r.State)
	if errors.Is(err, pgx.ErrNoRows) {
		return ErrNoFeed
	} else if err != nil {
		return fmt.Errorf("read the feed: %w", err)
	}
	if err := change(&r); err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `UPDATE feed SET text = $2, state = $3 WHERE id = $1`, r.ID, r.Text, r.State)
	return err
}

// edit calls editFeed for the named feed in a new transaction, in which change can also run statements.
func (s Store) edit(ctx context.Context, name string, change func(ctx context.Context, tx pgx.Tx, r *feedRow) error) error {
	return pgtx.Write(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) error {
		return editFeed(ctx, tx, name, func(r *feedRow) error { return change(ctx, tx, r) })
	})
}

// queryRows returns the rows of a query, scanned into T by position.
func queryRows[T any](ctx context.Context, db pgstore.DB, sql string, args ...any) (result []T, err error) {
	err = db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, _ := c.Query(ctx, sql, args...) // CollectRows returns the error.
		result, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		return err
	})
	return result, err
}

// List returns all feeds or, if name is not empty, only the named feed.
func (s Store) List(ctx context.Context, name string) ([]wire.Feed, error) {
	rows, err := queryRows[struct {
		feedRow
		Rejects    int64
		CursorType pgsource.CursorType
		Position   *int64
	}](ctx, s.DB, `SELECT id, name, text, state, (SELECT count(*) FROM feed_reject WHERE feed = f.id), coalesce(c.type, ''), c.position
		FROM feed f LEFT JOIN feed_cursor c ON c.feed = f.id AND NOT c.is_reload WHERE $1 IN ('', name) ORDER BY name`, name)
	feeds := make([]wire.Feed, len(rows))
	for i, r := range rows {
		e := entry{r.ID, parseDefinition(r.Name, r.Text, s.Now()), r.State}
		if feeds[i] = e.status(s.Now()); r.Position != nil && e.From.Kind() == feed.PostgreSQL {
			feeds[i].Cursor = r.CursorType.Format(*r.Position)
		}
		if feeds[i].Rejects = r.Rejects; name != "" {
			feeds[i].Text = r.Text
		}
	}
	return feeds, err
}

// Get returns a feed with its latest files.
func (s Store) Get(ctx context.Context, name string) (wire.Feed, error) {
	feeds, err := s.List(ctx, name)
	if err != nil {
		return wire.Feed{}, err
	} else if len(feeds) == 0 || name == "" {
		return wire.Feed{}, ErrNoFeed
	}
	files, err := queryRows[file](ctx, s.DB, `SELECT `+fileColumns+` FROM feed_file WHERE feed = (SELECT id FROM feed WHERE name = $1) ORDER BY began DESC, name DESC LIMIT 20`, name)
	for _, f := range files {
		feeds[0].Files = append(feeds[0].Files, wire.FeedFile{FeedCounts: f.Counts, Name: f.Name, State: f.State, Began: f.Began.UTC(), Remarks: f.Remarks})
	}
	return feeds[0], err
}

// Apply creates or updates a feed. A changed definition restarts a stopped feed, and requests a run if the feed has a
// schedule.
func (s Store) Apply(ctx context.Context, f feed.Feed) error {
	if s.Forbidden != nil {
		if err := source.CheckDirectory(ctx, f.From, s.Forbidden()); err != nil {
			return newInvalidError("cannot read from %s: %v", f.From.Address, err)
		}
	}
	return pgtx.Write(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) error {
		const insert = `INSERT INTO feed (name, text, state) SELECT $1, '', $2 WHERE (SELECT count(*) FROM feed) < $3 ON CONFLICT DO NOTHING`
		if _, err := tx.Exec(ctx, insert, f.Name, state{Begun: s.Now()}, maxFeeds); err != nil {
			return err
		}
		err := editFeed(ctx, tx, f.Name, func(r *feedRow) error { return s.replaceDefinition(ctx, tx, r, f) })
		if errors.Is(err, ErrNoFeed) {
			return newInvalidError("cannot be created, because a cluster can have at most %d feeds: remove another feed first", maxFeeds)
		}
		return err
	})
}

// replaceDefinition gives the feed in r the definition f, and resets the parts of its state that depend on the definition.
func (s Store) replaceDefinition(ctx context.Context, tx pgx.Tx, r *feedRow, f feed.Feed) error {
	if r.Text == f.Text {
		return nil
	}
	previous, st := parseDefinition(r.Name, r.Text, s.Now()), &r.State
	if previous.After != f.After && st.Loads > 0 {
		st.Loads++ // so that the changed post-load SQL runs without new data
	}
	if !previous.From.Start.Equal(f.From.Start) {
		st.Through = time.Time{}
	}
	if r.Text, st.Stopped, st.Failures, st.Next = f.Text, "", 0, f.Schedule.Next(s.Now()); !st.Next.IsZero() {
		st.Asked++
	}
	if snapshotTableName(previous.Feed) == snapshotTableName(f) {
		return nil
	}
	return resetSnapshot(ctx, tx, r.ID)
}

// Remove deletes a feed. An unknown name is not an error.
func (s Store) Remove(ctx context.Context, name string) error {
	return pgtx.Write(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) error {
		var id int32
		err := tx.QueryRow(ctx, `DELETE FROM feed WHERE name = $1 RETURNING id`, name).Scan(&id)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		} else if err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `DELETE FROM feeds._after WHERE feed = $1`, id); err != nil {
			return err
		}
		return dropStagingTable(ctx, tx, id)
	})
}

// Pause pauses a feed. A run in progress stores no further rows.
func (s Store) Pause(ctx context.Context, name string) error {
	return s.edit(ctx, name, func(_ context.Context, _ pgx.Tx, r *feedRow) error {
		r.State.Paused = true
		return nil
	})
}

// Resume restarts a paused or stopped feed and requests a run. If request.Skip is true, the feed skips the file or the
// time range at which its last run failed.
func (s Store) Resume(ctx context.Context, name string, request wire.FeedResumption) error {
	return s.edit(ctx, name, func(ctx context.Context, tx pgx.Tx, r *feedRow) error {
		st := &r.State
		if request.Skip {
			if st.Last == nil || st.Last.File == "" {
				return newInvalidError("has no file to skip, because its last run did not fail on a file")
			}
			if _, err := tx.Exec(ctx, `UPDATE feed_file SET state = 'skipped' WHERE feed = $1 AND name = $2 AND state <> 'loaded'`, r.ID, st.Last.File); err != nil {
				return err
			}
			if st.Again == (wire.FeedRange{}) {
				st.Through = st.Last.Began.Truncate(time.Second)
			}
			if parseDefinition(r.Name, r.Text, s.Now()).From.Kind() != feed.PostgreSQL { // A query's reload continues with the skipped batch.
				st.Again = wire.FeedRange{}
			}
		}
		if st.Paused {
			st.Begun = s.Now()
		}
		st.Paused, st.Stopped, st.Asked = false, "", st.Asked+1
		return nil
	})
}

// requestRun increments State.Asked, the number of requested runs. It fails if the feed is paused or stopped.
func (r *feedRow) requestRun() error {
	if r.State.isHalted() {
		return newInvalidError("is paused or stopped: resume it with xpd feed resume %s", r.Name)
	}
	r.State.Asked++
	return nil
}

// Run requests a run. If reload is not empty, the run also reloads the data that changed at the source in that time
// range.
func (s Store) Run(ctx context.Context, name string, reload wire.FeedRange) error {
	return s.edit(ctx, name, func(ctx context.Context, tx pgx.Tx, r *feedRow) error {
		if err := r.requestRun(); err != nil || reload == (wire.FeedRange{}) {
			return err
		}
		f := parseDefinition(r.Name, r.Text, s.Now())
		switch {
		case reload.From.IsZero() || reload.From.After(s.Now()) || !reload.To.IsZero() && !reload.From.Before(reload.To):
			return newInvalidError("cannot reload this time range: the start must be in the past and before the end")
		case f.To.Overwrites() && !reload.To.IsZero():
			return newInvalidError("replaces existing rows, so reloading a range with an end would leave outdated values: omit the end of the range")
		case f.From.Uses("since"):
			r.State.Again = reload
			return nil
		case f.From.Kind() == feed.PostgreSQL:
			r.State.Again = reload
			return resetReload(ctx, tx, r.ID, f.From)
		}
		const markForReload = `
			UPDATE feed_file SET stamp = '', sum = '', reading = CASE WHEN state = 'loaded' AND sum <> '' THEN '` + reloadMark + `' || sum ELSE reading END
			WHERE feed = $1 AND modified >= $2 AND ($3 OR modified < $4) AND state <> 'skipped'`
		tag, err := tx.Exec(ctx, markForReload, r.ID, reload.From, reload.To.IsZero(), reload.To)
		if err == nil && tag.RowsAffected() == 0 {
			return newInvalidError("has no known file that was modified at the source in that time range")
		}
		return err
	})
}
