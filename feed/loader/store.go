package loader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/feed"
)

// maxFeeds bounds those of a cluster.
const maxFeeds = 200

// ErrNoFeed is for a name that none has.
var ErrNoFeed = errors.New("there is no feed of that name: xpd feed list shows those that there are")

// Store is what people ask of feeds, on any node. What cannot be done is an *experiment.InvalidError.
type Store struct {
	DB  pgstore.DB
	Now func() time.Time
}

func refuse(format string, args ...any) error {
	return &experiment.InvalidError{Field: "feed", Reason: fmt.Sprintf(format, args...)}
}

func (s Store) transact(ctx context.Context, fn func(ctx context.Context, tx pgx.Tx) error) error {
	return s.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error { return fn(ctx, tx) })
	})
}

// row is one of the table feed.
type row struct {
	ID         int32
	Name, Text string
	State      state
}

// edit always writes, and so its commit waits for the standbys, also where it finds all done.
func edit(ctx context.Context, tx pgx.Tx, name string, change func(*row) error) error {
	r := row{Name: name}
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

func (s Store) edit(ctx context.Context, name string, change func(ctx context.Context, tx pgx.Tx, r *row) error) error {
	return s.transact(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return edit(ctx, tx, name, func(r *row) error { return change(ctx, tx, r) })
	})
}

// collect returns the rows of a query.
func collect[T any](ctx context.Context, db pgstore.DB, sql string, args ...any) (all []T, err error) {
	err = db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, _ := c.Query(ctx, sql, args...) // its error is that of the rows
		all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		return err
	})
	return all, err
}

// List returns all, or the one with a name.
func (s Store) List(ctx context.Context, name string) ([]client.Feed, error) {
	rows, err := collect[struct {
		row
		Rejects int64
	}](ctx, s.DB, `SELECT id, name, text, state, (SELECT count(*) FROM feed_reject WHERE feed = f.id) FROM feed f WHERE $1 IN ('', name) ORDER BY name`, name)
	all := make([]client.Feed, len(rows))
	for i, r := range rows {
		all[i] = entry{r.ID, parse(r.Name, r.Text, s.Now()), r.State}.status(s.Now())
		if all[i].Rejects = r.Rejects; name != "" {
			all[i].Text = r.Text
		}
	}
	return all, err
}

// Get returns one with its latest files.
func (s Store) Get(ctx context.Context, name string) (client.Feed, error) {
	all, err := s.List(ctx, name)
	if err != nil {
		return client.Feed{}, err
	} else if len(all) == 0 || name == "" {
		return client.Feed{}, ErrNoFeed
	}
	files, err := collect[file](ctx, s.DB, `SELECT `+fileColumns+` FROM feed_file WHERE feed = (SELECT id FROM feed WHERE name = $1) ORDER BY began DESC, name DESC LIMIT 20`, name)
	for _, f := range files {
		all[0].Files = append(all[0].Files, client.FeedFile{FeedCounts: f.Counts, Name: f.Name, State: f.State, Began: f.Began.UTC(), Remarks: f.Remarks})
	}
	return all[0], err
}

// Apply makes or changes one. Unless it is as it was, it goes on if it had stopped, and runs if it has a schedule.
func (s Store) Apply(ctx context.Context, f feed.Feed) error {
	return s.transact(ctx, func(ctx context.Context, tx pgx.Tx) error {
		const insert = `INSERT INTO feed (name, text, state) SELECT $1, '', $2 WHERE (SELECT count(*) FROM feed) < $3 ON CONFLICT DO NOTHING`
		if _, err := tx.Exec(ctx, insert, f.Name, state{Begun: s.Now()}, maxFeeds); err != nil {
			return err
		}
		err := edit(ctx, tx, f.Name, func(r *row) error {
			if r.Text == f.Text {
				return nil
			}
			was, st := parse(r.Name, r.Text, s.Now()), &r.State
			if was.After != f.After && st.Loads > 0 {
				st.Loads++
			}
			if !was.From.Start.Equal(f.From.Start) {
				st.Through = time.Time{}
			}
			if r.Text, st.Stopped, st.Failures, st.Next = f.Text, "", 0, f.Schedule.Next(s.Now()); !st.Next.IsZero() {
				st.Asked++
			}
			return nil
		})
		if errors.Is(err, ErrNoFeed) {
			return refuse("would be one more than the %d that a cluster may have", maxFeeds)
		}
		return err
	})
}

// Remove forgets one, if there is one.
func (s Store) Remove(ctx context.Context, name string) error {
	return s.transact(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `WITH gone AS (DELETE FROM feed WHERE name = $1 RETURNING id) DELETE FROM feeds._after WHERE feed IN (SELECT id FROM gone)`, name)
		return err
	})
}

// Pause lets no more of it be stored.
func (s Store) Pause(ctx context.Context, name string) error {
	return s.edit(ctx, name, func(_ context.Context, _ pgx.Tx, r *row) error {
		r.State.Paused = true
		return nil
	})
}

// Resume also asks for a run.
func (s Store) Resume(ctx context.Context, name string, how client.FeedResumption) error {
	return s.edit(ctx, name, func(ctx context.Context, tx pgx.Tx, r *row) error {
		st := &r.State
		if how.Skip {
			if st.Last == nil || st.Last.File == "" {
				return refuse("has not failed at a file, so there is none to skip")
			}
			if _, err := tx.Exec(ctx, `UPDATE feed_file SET state = 'skipped' WHERE feed = $1 AND name = $2 AND state <> 'loaded'`, r.ID, st.Last.File); err != nil {
				return err
			}
			if st.Again == (client.FeedRange{}) {
				st.Through = st.Last.Began.Truncate(time.Second)
			}
			st.Again = client.FeedRange{}
		}
		if st.Paused {
			st.Begun = s.Now()
		}
		st.Paused, st.Stopped, st.Asked = false, "", st.Asked+1
		return nil
	})
}

func (r *row) ask() error {
	if r.State.halted() {
		return refuse("is paused or stopped: xpd feed resume %s lets it run", r.Name)
	}
	r.State.Asked++
	return nil
}

// Run asks for one, which loads again what was changed at the source in a range of time.
func (s Store) Run(ctx context.Context, name string, again client.FeedRange) error {
	return s.edit(ctx, name, func(ctx context.Context, tx pgx.Tx, r *row) error {
		if err := r.ask(); err != nil || again == (client.FeedRange{}) {
			return err
		}
		f := parse(r.Name, r.Text, s.Now())
		switch {
		case again.From.IsZero() || again.From.After(s.Now()) || !again.To.IsZero() && !again.From.Before(again.To):
			return refuse("can run a range again that begins in the past, and before its end")
		case f.To.Overwrites() && !again.To.IsZero():
			return refuse("has rows that take each other's place, and old ones would stay: leave out the end of the range")
		case f.From.Uses("since"):
			r.State.Again = again
			return nil
		}
		const forget = `UPDATE feed_file SET stamp = '', sum = '' WHERE feed = $1 AND modified >= $2 AND ($3 OR modified < $4) AND state <> 'skipped'`
		tag, err := tx.Exec(ctx, forget, r.ID, again.From, again.To.IsZero(), again.To)
		if err == nil && tag.RowsAffected() == 0 {
			return refuse("has met no file that was changed at its source in that time")
		}
		return err
	})
}
