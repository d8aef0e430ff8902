package pgstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// saltBytes makes salts that nobody meets twice.
const saltBytes = 16

// querier is a connection or a transaction.
type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// layerRow mirrors the layer table.
type layerRow struct {
	ID        int32     `db:"id"`
	Key       string    `db:"key"`
	UnitType  string    `db:"unit_type"`
	Domain    string    `db:"domain"`
	Salt      []byte    `db:"salt"`
	CreatedAt time.Time `db:"created_at"`
}

func (r layerRow) domain() experiment.Layer {
	l := experiment.Layer(r)
	l.CreatedAt = r.CreatedAt.UTC()
	return l
}

const layersSQL = `
SELECT l.id, l.key, l.unit_type, coalesce(d.domain, '') AS domain, l.salt, l.created_at
FROM layer l
LEFT JOIN layer_domain d ON d.layer_id = l.id
WHERE $1 = '' OR l.key = $1
ORDER BY l.key`

func readLayers(ctx context.Context, q querier) ([]experiment.Layer, error) {
	rows, err := q.Query(ctx, layersSQL, "")
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (experiment.Layer, error) {
		l, err := pgx.RowToStructByName[layerRow](r)
		return l.domain(), err
	})
}

// Layers returns all layers, sorted by key.
func (s *Store) Layers(ctx context.Context) ([]experiment.Layer, error) {
	var layers []experiment.Layer
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		layers, err = readLayers(ctx, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list layers: %w", err)
	}
	return layers, nil
}

func readLayer(ctx context.Context, q querier, key string) (experiment.Layer, error) {
	if key == "" { // which stands for all
		return experiment.Layer{}, experiment.ErrNotFound
	}
	rows, err := q.Query(ctx, layersSQL, key)
	if err != nil {
		return experiment.Layer{}, err
	}
	l, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[layerRow])
	return l.domain(), translate(err)
}

// Layer returns experiment.ErrNotFound if no layer has the key.
func (s *Store) Layer(ctx context.Context, key string) (experiment.Layer, error) {
	var layer experiment.Layer
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		layer, err = readLayer(ctx, c, key)
		return err
	})
	if err != nil {
		return experiment.Layer{}, fmt.Errorf("layer %q: %w", key, err)
	}
	return layer, nil
}

const insertLayerSQL = `
WITH l AS (
	INSERT INTO layer (key, unit_type, salt, created_at)
	VALUES (@key, @unit_type, @salt, @created_at)
	RETURNING id
)
INSERT INTO layer_domain (layer_id, domain)
SELECT id, @domain FROM l WHERE @domain <> ''`

// CreateLayer stores a layer with l's key, unit type and domain and a new salt. It returns
// an *experiment.InvalidError, or experiment.ErrExists if the key is taken.
func (s *Store) CreateLayer(ctx context.Context, l experiment.Layer) (experiment.Layer, error) {
	if err := l.Validate(); err != nil {
		return experiment.Layer{}, err
	}
	salt := newSalt()
	createdAt, note := s.stamp(), experiment.NoteOf(ctx)
	var stored experiment.Layer
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		stored, err = readLayer(ctx, tx, l.Key)
		switch {
		case err == nil && string(stored.Salt) == string(salt):
			return true, nil // an earlier try of this very call stored it
		case err == nil:
			return false, experiment.ErrExists
		case !errors.Is(err, experiment.ErrNotFound):
			return false, err
		}
		if err := checkDomainOf(ctx, tx, l); err != nil {
			return false, err
		}
		_, err = tx.Exec(ctx, insertLayerSQL, pgx.NamedArgs{
			"key": l.Key, "unit_type": l.UnitType, "domain": l.Domain, "salt": salt, "created_at": createdAt,
		})
		if err != nil {
			return false, err
		}
		if stored, err = readLayer(ctx, tx, l.Key); err != nil {
			return false, err
		}
		return false, keepTarget(ctx, tx, note, targetRow{}, layerVersion(stored))
	})
	if err != nil {
		return experiment.Layer{}, fmt.Errorf("create layer %q: %w", l.Key, err)
	}
	return stored, nil
}

// change runs fn in a transaction that holds the definitions alone, and then
// tells every node; this one answers from the new definitions before change
// returns. fn may run again; done says that an earlier try has been committed. In a dry
// run nothing of it stays. Where it redraws a layer that processes hold, it waits a while for
// them, and then returns an *experiment.LeasedError.
func (s *Store) change(ctx context.Context, fn changeFunc) error {
	return changing{s: s, fn: fn}.run(ctx)
}

type changeFunc = func(ctx context.Context, tx pgx.Tx) (done bool, err error)

// try makes the change unless a lease is in its way.
func (ch changing) try(ctx context.Context) error {
	s := ch.s
	if err := s.changing.take(ctx); err != nil {
		return err
	}
	defer s.changing.end()
	dry := experiment.NoteOf(ctx).DryRun
	var version int64
	err := s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return unlessDry(pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			if err := lockExclusive(ctx, tx); err != nil {
				return err
			}
			before, err := ch.before(ctx, tx)
			if err != nil {
				return err
			}
			done, err := ch.fn(ctx, tx)
			if err == nil && dry {
				err = errDryRun
			}
			if err != nil {
				return err
			}
			if version, err = newVersion(ctx, tx, done); err != nil || before == nil {
				return err
			}
			return ch.fence(ctx, tx, before, version)
		}))
	})
	if err != nil || dry {
		return err
	}
	return s.reach(ctx, version)
}

// lockExclusive holds the definitions alone. It waits for an import first: whoever waits for the
// definitions holds up all new units.
func lockExclusive(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, lockLoadSQL); err != nil {
		return fmt.Errorf("wait for an import: %w", err)
	}
	_, err := tx.Exec(ctx, "SELECT lock_definitions()")
	return err
}

// newVersion returns the version that a change makes, or, if an earlier try has done it, the
// one that there is.
func newVersion(ctx context.Context, tx pgx.Tx, done bool) (version int64, err error) {
	if !done {
		err = tx.QueryRow(ctx, "SELECT bump_definitions()").Scan(&version)
		return version, err
	}
	if _, err := tx.Exec(ctx, proveSQL); err != nil {
		return 0, err
	}
	err = tx.QueryRow(ctx, versionSQL).Scan(&version)
	return version, err
}

func newSalt() []byte {
	salt := make([]byte, saltBytes)
	_, _ = rand.Read(salt) // documented never to fail
	return salt
}

// stamp returns the time as PostgreSQL stores it.
func (s *Store) stamp() time.Time { return s.now().UTC().Truncate(time.Microsecond) }
