package erase

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// Ledger implements erasure.Database.
type Ledger struct {
	DB pgtx.Reader
	// Change runs fn as a change of the definitions.
	Change func(ctx context.Context, fn pgtx.Func) error
}

const secretsSQL = `SELECT unnest(other_secrets || secret) FROM erasure_state WHERE one` //nolint:gosec // a query, not a credential

// Read implements erasure.Database. The ledger is empty until the first erasure.
func (d Ledger) Read(ctx context.Context) (l erasure.Ledger, err error) {
	err = d.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		l = erasure.Ledger{}
		var b pgx.Batch
		b.Queue(`SELECT unit_hash, erased_at FROM erasure`).Query(scanErasures(&l))
		b.Queue(secretsSQL + ` AND isfinite(latest)`).Query(scanSecrets(&l))
		return c.SendBatch(ctx, &b).Close()
	})
	return l, err
}

func scanErasures(into *erasure.Ledger) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		var hash []byte
		var at time.Time
		_, err := pgx.ForEachRow(rows, []any{&hash, &at}, func() error {
			into.Add(erasure.Hash(hash), at.UnixMicro())
			return nil
		})
		return err
	}
}

func scanSecrets(into *erasure.Ledger) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		var secret []byte
		_, err := pgx.ForEachRow(rows, []any{&secret}, func() error {
			into.AddSecret(erasure.Secret(secret))
			return nil
		})
		return err
	}
}

const (
	// findKeysSQL returns the stored unit keys whose hashes with the secret $1 are among $2, and their times from $3. A hash cannot be
	// reversed, so the query hashes every key. The keys of all other tables are also in the table unit.
	findKeysSQL = `
SELECT key, at
FROM (
	SELECT key FROM unit UNION ALL SELECT unit_key FROM segment_unit UNION ALL SELECT unit_key FROM early_exposure
	UNION ALL SELECT unnest(units) FROM change_request UNION ALL SELECT unit_key FROM assignment_conflict
	UNION ALL SELECT unnest(ARRAY[unit_key, other_key]) FROM lost_write WHERE unit_key IS NOT NULL
) stored
JOIN unnest($2::bytea[], $3::timestamptz[]) AS e (hash, at) ON hash = erasure_hash($1, key)`

	// findIdentitiesSQL groups the keys $1 with the times $2 by user. It adds the other merged IDs, because the restored data can
	// have merges that the original erasure did not see. It skips the erasures that another node has applied in the meantime.
	// An ID that was merged into an account after its erasure forms a group of its own, because the account may be another user's.
	findIdentitiesSQL = `
SELECT array_agg(DISTINCT coalesce(other.unit_key, key)), max(at), bool_and(own.person IS NULL)
FROM unnest($1::uuid[], $2::timestamptz[]) AS u (key, at)
LEFT JOIN alias own ON own.unit_key = key AND (own.merged_at > at) IS NOT TRUE
LEFT JOIN alias other ON other.person = own.person
WHERE at > erased_at(key)
GROUP BY coalesce(own.person, key)`

	addErasuresSQL = `INSERT INTO erasure (unit_hash, erased_at) SELECT * FROM unnest($1::bytea[], $2::timestamptz[])` + keepLatestSQL
	addSecretSQL   = `UPDATE erasure_state SET other_secrets = other_secrets || $1::bytea WHERE one AND $1 <> ALL (other_secrets || secret)`
)

// Apply implements erasure.Database. The search for the erased IDs takes no locks.
func (d Ledger) Apply(ctx context.Context, l erasure.Ledger) error {
	if len(l.Times) == 0 {
		return nil
	}
	hashes, times := make([][]byte, 0, len(l.Times)), make([]time.Time, 0, len(l.Times))
	for hash, at := range l.Times {
		hashes, times = append(hashes, hash[:]), append(times, time.UnixMicro(at))
	}
	found, err := d.findKeys(ctx, l.Secrets, hashes, times)
	if err != nil {
		return err
	}
	return d.Change(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if err := found.erase(ctx, tx); err != nil {
			return err
		}
		var b pgx.Batch
		for _, secret := range l.Secrets {
			b.Queue(addSecretSQL, secret[:])
		}
		b.Queue(addErasuresSQL, hashes, times)
		b.Queue(advanceSQL, slices.MaxFunc(times, time.Time.Compare))
		return tx.SendBatch(ctx, &b).Close()
	})
}

// erasedKeys holds unit keys, possibly repeated, and the times of their erasures.
type erasedKeys struct {
	keys  [][16]byte
	times []time.Time
}

func (d Ledger) findKeys(ctx context.Context, secrets []erasure.Secret, hashes [][]byte, times []time.Time) (found erasedKeys, err error) {
	err = d.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		// The database's own secrets are tried too, because a damaged file may have lost its secret.
		all := erasure.Ledger{Secrets: slices.Clone(secrets)}
		rows, _ := c.Query(ctx, secretsSQL) //nolint:rowserrcheck // scanSecrets returns any error.
		if err := scanSecrets(&all)(rows); err != nil {
			return err
		}
		var b pgx.Batch
		// Only a hash join computes each key's hash once and needs no sort.
		b.Queue(`SELECT set_config(name, 'off', true) FROM unnest('{enable_nestloop, enable_mergejoin, jit}'::text[]) name`)
		for _, secret := range all.Secrets {
			b.Queue(findKeysSQL, secret[:], hashes, times).Query(func(rows pgx.Rows) error {
				var key [16]byte
				var at time.Time
				_, err := pgx.ForEachRow(rows, []any{&key, &at}, func() error {
					found.keys, found.times = append(found.keys, key), append(found.times, at)
					return nil
				})
				return err
			})
		}
		return c.SendBatch(ctx, &b).Close()
	})
	return found, err
}

// erase anonymizes the data that each key's user had before the erasure.
func (e erasedKeys) erase(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, lockSQL); err != nil {
		return err
	}
	rows, err := tx.Query(ctx, findIdentitiesSQL, e.keys, e.times)
	if err != nil {
		return err
	}
	identities, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct {
		IDs         [][16]byte
		At          pgtype.Timestamptz
		WasUnmerged bool
	}])
	if err != nil {
		return err
	}
	for _, identity := range identities {
		var b pgx.Batch
		b.Queue(recordSQL, identity.IDs, identity.At)
		queueIdentity(&b, identity.IDs, identity.At, !identity.WasUnmerged, new(experiment.Forgotten))
		if err := tx.SendBatch(ctx, &b).Close(); err != nil {
			return err
		}
	}
	return nil
}
