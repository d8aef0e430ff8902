package flagstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// deletedFlagsSQL omits a flag whose restoration is waiting for approval, because statusSQL lists that flag.
const deletedFlagsSQL = `
SELECT DISTINCT ON (key) key, coalesce(definition ->> 'description', ''), coalesce(definition ->> 'owner', ''), version, at
FROM target_version v
WHERE kind = 'flag'
	AND NOT EXISTS (SELECT FROM feature_flag f WHERE f.key = v.key)
	AND NOT EXISTS (SELECT FROM feature_flag_proposal p WHERE p.key = v.key AND NOT p.approved)
ORDER BY key, version DESC`

func readDeletedFlags(ctx context.Context, tx pgx.Tx) ([]experiment.DeletedFlag, error) {
	rows, err := tx.Query(ctx, deletedFlagsSQL)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (f experiment.DeletedFlag, err error) {
		err = r.Scan(&f.Key, &f.Description, &f.Owner, &f.Version, &f.UpdatedAt)
		f.UpdatedAt = f.UpdatedAt.UTC()
		return f, err
	})
}
