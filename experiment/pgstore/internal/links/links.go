// Package links stores share links, which give read access to the results of one run of an experiment.
// The database contains only a hash of each link's secret.
package links

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// Store stores share links. It treats an expired link as missing.
type Store struct {
	DB  pgtx.DB
	Now func() time.Time // must have at most PostgreSQL's precision of microseconds
}

const linksSQL = `
SELECT k.id, e.key, k.run_no, k.given_to, k.made_by, k.created_at, k.expires_at
FROM result_link k
JOIN experiment e ON e.id = k.experiment_id
WHERE k.expires_at > $1 AND (k.experiment_id = $2 OR k.hash = $3)
ORDER BY k.created_at, k.id`

// insertLinkSQL stores a link, and also deletes the links that have expired or were revoked.
const insertLinkSQL = `
WITH expired AS (DELETE FROM result_link WHERE expires_at <= $7 AND id <> $1)
INSERT INTO result_link (id, hash, experiment_id, run_no, given_to, made_by, created_at, expires_at)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8)
ON CONFLICT (id) DO UPDATE SET run_no = excluded.run_no`

// readLinks returns the unexpired links that have the given experiment ID or the given hash of a secret.
func (s Store) readLinks(ctx context.Context, c *pgx.Conn, experimentID int32, hash []byte) ([]experiment.Link, error) {
	rows, err := c.Query(ctx, linksSQL, s.Now(), experimentID, hash)
	if err != nil {
		return nil, err
	}
	return pgx.AppendRows([]experiment.Link{}, rows, func(r pgx.CollectableRow) (k experiment.Link, err error) {
		err = r.Scan(&k.ID, &k.Experiment, &k.Run, &k.For, &k.By, &k.CreatedAt, &k.ExpiresAt)
		k.CreatedAt, k.ExpiresAt = k.CreatedAt.UTC(), k.ExpiresAt.UTC()
		return k, err
	})
}

// readExperiment returns the ID of an experiment and the number of its latest run, which is 0 for a draft.
func readExperiment(ctx context.Context, c *pgx.Conn, key string) (id int32, latestRun int, err error) {
	const sql = `SELECT e.id, coalesce(r.no, 0) FROM experiment e LEFT JOIN run r ON r.id = e.run_id WHERE e.key = $1`
	if err = c.QueryRow(ctx, sql, key).Scan(&id, &latestRun); errors.Is(err, pgx.ErrNoRows) {
		err = experiment.ErrNotFound
	}
	return id, latestRun, err
}

func hashSecret(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// Share stores k with a new ID and secret. If k names no run, the link points to the latest run. Share
// returns experiment.ErrNotFound or an *experiment.InvalidError.
func (s Store) Share(ctx context.Context, k experiment.Link) (experiment.Link, error) {
	k.ID, k.Secret, k.CreatedAt = strings.ToLower(rand.Text()[:10]), rand.Text(), s.Now()
	err := s.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		experimentID, latestRun, err := readExperiment(ctx, c, k.Experiment)
		if err != nil {
			return err
		}
		others, err := s.readLinks(ctx, c, experimentID, nil)
		switch {
		case err != nil:
			return err
		case latestRun == 0:
			return &experiment.InvalidError{Field: "experiment", Reason: "has not run yet, so it has no results to share"}
		case k.Run < 0 || k.Run > latestRun:
			return &experiment.InvalidError{Field: "run", Reason: fmt.Sprintf("must be from 1 to %d", latestRun)}
		case len(others) >= experiment.MaxLinks:
			return &experiment.InvalidError{Field: "experiment", Reason: fmt.Sprintf("has the maximum of %d share links: revoke a link first", experiment.MaxLinks)}
		}
		k.Run = cmp.Or(k.Run, latestRun)
		_, err = c.Exec(ctx, insertLinkSQL, k.ID, hashSecret(k.Secret), experimentID, k.Run, k.For, k.By, k.CreatedAt, k.ExpiresAt)
		return err
	})
	if err != nil {
		return experiment.Link{}, fmt.Errorf("cannot create a share link for experiment %q: %w", k.Experiment, err)
	}
	return k, nil
}

// Links returns the links of an experiment, oldest first, or experiment.ErrNotFound.
func (s Store) Links(ctx context.Context, key string) (links []experiment.Link, err error) {
	err = s.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		experimentID, _, err := readExperiment(ctx, c, key)
		if err == nil {
			links, err = s.readLinks(ctx, c, experimentID, nil)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the share links of experiment %q: %w", key, err)
	}
	return links, nil
}

// Find returns the link that has the given secret, or experiment.ErrNotFound.
func (s Store) Find(ctx context.Context, secret string) (experiment.Link, error) {
	var found []experiment.Link
	err := s.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		found, err = s.readLinks(ctx, c, 0, hashSecret(secret))
		return err
	})
	if err != nil || len(found) == 0 {
		return experiment.Link{}, fmt.Errorf("find a share link: %w", cmp.Or(err, experiment.ErrNotFound))
	}
	return found[0], nil
}

// endLinkSQL revokes a link. The row stays until the next link is created, so that a retry still finds the row.
const endLinkSQL = `
UPDATE result_link SET expires_at = '-infinity'
WHERE id = $2 AND experiment_id = (SELECT id FROM experiment WHERE key = $1)`

// End revokes a link of an experiment, or returns experiment.ErrNotFound.
func (s Store) End(ctx context.Context, key, id string) error {
	err := s.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		tag, err := c.Exec(ctx, endLinkSQL, key, id)
		if err == nil && tag.RowsAffected() == 0 {
			return experiment.ErrNotFound
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot revoke a share link of experiment %q: %w", key, err)
	}
	return nil
}
