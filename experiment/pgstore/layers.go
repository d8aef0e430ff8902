package pgstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/flagstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/ownlayer"
)

// saltBytes is large enough that random salts never collide.
const saltBytes = 16

// layerRow mirrors the layer table.
type layerRow struct {
	ID        int32     `db:"id"`
	Key       string    `db:"key"`
	UnitType  string    `db:"unit_type"`
	Domain    string    `db:"domain"`
	Salt      []byte    `db:"salt"`
	CreatedAt time.Time `db:"created_at"`
}

func (r layerRow) toLayer() experiment.Layer {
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

func readLayers(ctx context.Context, q tables.Querier) ([]experiment.Layer, error) {
	rows, err := q.Query(ctx, layersSQL, "")
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (experiment.Layer, error) {
		l, err := pgx.RowToStructByName[layerRow](r)
		return l.toLayer(), err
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

func readLayer(ctx context.Context, q tables.Querier, key string) (experiment.Layer, error) {
	if key == "" { // The query would treat an empty key as all layers.
		return experiment.Layer{}, experiment.ErrNotFound
	}
	rows, err := q.Query(ctx, layersSQL, key)
	if err != nil {
		return experiment.Layer{}, err
	}
	l, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[layerRow])
	return l.toLayer(), translateError(err)
}

// Layer returns the layer with the given key, or experiment.ErrNotFound.
func (s *Store) Layer(ctx context.Context, key string) (experiment.Layer, error) {
	var layer experiment.Layer
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		layer, err = readLayer(ctx, c, key)
		return err
	})
	if err != nil {
		return experiment.Layer{}, fmt.Errorf("read layer %q: %w", key, err)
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
	createdAt, note := s.timestamp(), experiment.NoteOf(ctx)
	var stored experiment.Layer
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		stored, err = readLayer(ctx, tx, l.Key)
		switch {
		case err == nil && string(stored.Salt) == string(salt):
			return true, nil // An earlier attempt of this call stored it.
		case err == nil:
			return false, experiment.ErrExists
		case !errors.Is(err, experiment.ErrNotFound):
			return false, err
		}
		l.Salt, l.CreatedAt = salt, createdAt
		stored, err = insertLayer(ctx, tx, l, note)
		return false, err
	})
	if err != nil {
		return experiment.Layer{}, fmt.Errorf("create layer %q: %w", l.Key, err)
	}
	return stored, nil
}

// insertLayer stores l and its first version, and returns l with its ID.
func insertLayer(ctx context.Context, tx pgx.Tx, l experiment.Layer, note experiment.Note) (experiment.Layer, error) {
	if err := checkLayerDomain(ctx, tx, l); err != nil {
		return l, err
	}
	_, err := tx.Exec(ctx, insertLayerSQL, pgx.NamedArgs{
		"key": l.Key, "unit_type": l.UnitType, "domain": l.Domain, "salt": l.Salt, "created_at": l.CreatedAt,
	})
	if err != nil {
		return l, err
	}
	if l, err = readLayer(ctx, tx, l.Key); err != nil {
		return l, err
	}
	return l, saveTargetVersion(ctx, tx, note, targetRow{}, layerVersion(l))
}

// placeInOwnLayer returns the new experiment d, which names no layer, in a layer of its own. It creates the layer within tx, so a
// refused experiment leaves no layer behind.
func placeInOwnLayer(ctx context.Context, tx pgx.Tx, d experiment.Definition, now time.Time) (_ experiment.Definition, err error) {
	if err := d.Validate(); err != nil {
		return d, err
	}
	var existing experiment.Definitions
	if existing.Layers, err = readLayers(ctx, tx); err != nil {
		return d, err
	}
	if existing.Experiments, err = readExperiments(ctx, tx, ""); err != nil {
		return d, err
	}
	if existing.Flags, err = flagstore.ReadAll(ctx, tx); err != nil {
		return d, err
	}
	l, isNew := ownlayer.Choose(d, existing)
	if isNew {
		l.Salt, l.CreatedAt = newSalt(), now
		_, err = insertLayer(ctx, tx, l, experiment.NoteOf(ctx))
	}
	return ownlayer.Place(d, l.Key), err
}

func newSalt() []byte {
	salt := make([]byte, saltBytes)
	_, _ = rand.Read(salt) // documented never to fail
	return salt
}

// timestamp returns the current time in UTC, at PostgreSQL's microsecond precision.
func (s *Store) timestamp() time.Time { return s.now().UTC().Truncate(time.Microsecond) }
