package pgstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// Links keeps links to results. One that has expired is none.
type Links struct{ Store *Store }

const linksSQL = `
SELECT k.id, e.key, k.run_no, k.given_to, k.made_by, k.created_at, k.expires_at
FROM result_link k
JOIN experiment e ON e.id = k.experiment_id
WHERE k.expires_at > $1 AND (k.experiment_id = $2 OR k.hash = $3)
ORDER BY k.created_at, k.id`

const insertLinkSQL = `
WITH expired AS (DELETE FROM result_link WHERE expires_at <= $7 AND id <> $1)
INSERT INTO result_link (id, hash, experiment_id, run_no, given_to, made_by, created_at, expires_at)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8)
ON CONFLICT (id) DO UPDATE SET run_no = excluded.run_no`

func (l Links) read(ctx context.Context, q querier, experimentID int32, hash []byte) ([]experiment.Link, error) {
	rows, err := q.Query(ctx, linksSQL, l.Store.stamp(), experimentID, hash)
	if err != nil {
		return nil, err
	}
	return pgx.AppendRows([]experiment.Link{}, rows, func(r pgx.CollectableRow) (k experiment.Link, err error) {
		err = r.Scan(&k.ID, &k.Experiment, &k.Run, &k.For, &k.By, &k.CreatedAt, &k.ExpiresAt)
		k.CreatedAt, k.ExpiresAt = k.CreatedAt.UTC(), k.ExpiresAt.UTC()
		return k, err
	})
}

func hashOfLink(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// Share makes the link k, to the latest run if it names none, and gives it id and secret. It returns
// experiment.ErrNotFound or an *experiment.InvalidError.
func (l Links) Share(ctx context.Context, k experiment.Link) (experiment.Link, error) {
	k.ID, k.Secret, k.CreatedAt = strings.ToLower(rand.Text()[:10]), rand.Text(), l.Store.stamp()
	err := l.Store.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		e, err := readExperiment(ctx, c, k.Experiment)
		if err != nil {
			return err
		}
		others, err := l.read(ctx, c, e.ID, nil)
		switch {
		case err != nil:
			return err
		case e.Run == nil:
			return &experiment.InvalidError{Field: "experiment", Reason: "has not run yet, and so has no result to show"}
		case k.Run < 0 || k.Run > e.Run.No:
			return &experiment.InvalidError{Field: "run", Reason: fmt.Sprintf("must be from 1 to %d", e.Run.No)}
		case len(others) >= experiment.MaxLinks:
			return &experiment.InvalidError{Field: "experiment", Reason: fmt.Sprintf("has %d links already: end one first", experiment.MaxLinks)}
		}
		k.Run = cmp.Or(k.Run, e.Run.No)
		_, err = c.Exec(ctx, insertLinkSQL, k.ID, hashOfLink(k.Secret), e.ID, k.Run, k.For, k.By, k.CreatedAt, k.ExpiresAt)
		return err
	})
	if err != nil {
		return experiment.Link{}, fmt.Errorf("link to %q: %w", k.Experiment, err)
	}
	return k, nil
}

// Links returns those of an experiment, the oldest first, or experiment.ErrNotFound.
func (l Links) Links(ctx context.Context, key string) (all []experiment.Link, err error) {
	err = l.Store.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		e, err := readExperiment(ctx, c, key)
		if err == nil {
			all, err = l.read(ctx, c, e.ID, nil)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("links to %q: %w", key, err)
	}
	return all, nil
}

// Find returns the link that has a secret, or experiment.ErrNotFound.
func (l Links) Find(ctx context.Context, secret string) (experiment.Link, error) {
	var found []experiment.Link
	err := l.Store.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		found, err = l.read(ctx, c, 0, hashOfLink(secret))
		return err
	})
	if err != nil || len(found) == 0 {
		return experiment.Link{}, fmt.Errorf("find link: %w", errorOr(err, experiment.ErrNotFound))
	}
	return found[0], nil
}

// A link that is ended stays until the next one is made, so that this can be sent again.
const endLinkSQL = `
UPDATE result_link SET expires_at = '-infinity'
WHERE id = $2 AND experiment_id = (SELECT id FROM experiment WHERE key = $1)`

// End ends a link of an experiment, or returns experiment.ErrNotFound.
func (l Links) End(ctx context.Context, key, id string) error {
	err := l.Store.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		tag, err := c.Exec(ctx, endLinkSQL, key, id)
		if err == nil && tag.RowsAffected() == 0 {
			return experiment.ErrNotFound
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("end link to %q: %w", key, err)
	}
	return nil
}
