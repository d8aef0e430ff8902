package logical

import (
	"context"
	"slices"
)

// Some irreversible schema changes on the source server (From) block logical replication (the stream) until the target
// server (To) makes the same change. In the SQL of this file, @@ stands for the stream's bookkeeping schema.

// isOldSQL is true of a catalog row on From that has not changed since the stream began.
const isOldSQL = `age(xmin) NOT BETWEEN 0 AND (SELECT age(since::xid) FROM @@.origin)`

const (
	// harmlessForeignKeysSQL lists the unchanged foreign keys of published tables. Such a key cannot block a replicated
	// TRUNCATE, because a TRUNCATE of the referenced table also includes the referencing table.
	harmlessForeignKeysSQL = `
SELECT format('%s %I', conrelid::regclass, conname) FROM pg_constraint
WHERE contype = 'f' AND conrelid IN (SELECT rel FROM @@.streamed) AND ` + isOldSQL

	// neverTruncatedSQL lists the tables that cannot have been truncated since the stream began, because their catalog row is unchanged.
	neverTruncatedSQL = `SELECT oid::regclass::text FROM pg_class WHERE relkind = 'r' AND ` + isOldSQL

	// dropForeignKeysSQL returns a statement that drops each foreign key that may block a TRUNCATE. $1 is the result of
	// harmlessForeignKeysSQL, and $2 is the result of neverTruncatedSQL.
	dropForeignKeysSQL = `
SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname) FROM pg_constraint
WHERE contype = 'f' AND conparentid = 0 AND format('%s %I', conrelid::regclass, conname) <> ALL ($1) AND EXISTS (
	SELECT FROM pg_class t WHERE relkind = 'r' AND t.oid::regclass::text <> ALL ($2)
		AND t.oid IN (SELECT confrelid UNION ALL SELECT relid FROM pg_partition_tree(confrelid)))`
)

// dropBlockingForeignKeys drops the foreign keys on To that may block a replicated TRUNCATE, and
// reports whether there were any. PostgreSQL applies a TRUNCATE without CASCADE and only to published
// tables, so a reference from any other table blocks it. Finalize must recreate each dropped foreign key,
// which scans the key's tables while writes are paused. To keep that pause short, checkFailures calls this
// function only after the subscription has repeatedly failed to apply a replicated change.
func (p pair) dropBlockingForeignKeys(ctx context.Context) (bool, error) {
	harmless, err := queryStrings(ctx, p.from, p.sql(harmlessForeignKeysSQL))
	if err != nil {
		return false, err
	}
	neverTruncated, err := queryStrings(ctx, p.from, p.sql(neverTruncatedSQL))
	if err != nil {
		return false, err
	}
	statements, err := queryStrings(ctx, p.to, dropForeignKeysSQL, harmless, neverTruncated)
	for _, sql := range statements {
		if err == nil {
			_, err = p.to.Exec(ctx, sql)
		}
	}
	return len(statements) > 0, err
}

type enum struct {
	Name   string
	Values []string
}

const enumsSQL = `SELECT enumtypid::regtype::text, array_agg(enumlabel::text ORDER BY enumsortorder) FROM pg_enum GROUP BY enumtypid`

// addEnumValues gives the enum types on To the values that were added on From. It must run outside
// Finalize's transaction, because a transaction cannot use a value that it has added.
func (p pair) addEnumValues(ctx context.Context) error {
	sources, err := collectRows[enum](ctx, p.from, enumsSQL)
	if err != nil || len(sources) == 0 {
		return err
	}
	copies, err := collectRows[enum](ctx, p.to, enumsSQL)
	if err != nil {
		return err
	}
	have := map[string][]string{}
	for _, c := range copies {
		have[c.Name] = c.Values
	}
	for _, source := range sources {
		if err := p.extendEnum(ctx, source, have[source.Name]); err != nil {
			return err
		}
	}
	return nil
}

// extendEnum adds the missing values of source to the same type on To, whose current values are have. It does nothing if
// the type is new, or if a value was renamed or removed. The schema comparison reports those cases.
func (p pair) extendEnum(ctx context.Context, source enum, have []string) error {
	isNew := func(value string) bool { return !slices.Contains(have, value) }
	if len(have) == 0 || !slices.Equal(slices.DeleteFunc(slices.Clone(source.Values), isNew), have) {
		return nil
	}
	position, neighbour := "BEFORE", have[0]
	for _, value := range source.Values {
		if isNew(value) {
			const sql = `SELECT format('ALTER TYPE %s ADD VALUE %L %s %L', $1::text, $2::text, $3::text, $4::text)`
			if err := execGenerated(ctx, p.to, sql, source.Name, value, position, neighbour); err != nil {
				return err
			}
		}
		position, neighbour = "AFTER", value
	}
	return nil
}
