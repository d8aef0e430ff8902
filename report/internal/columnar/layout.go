package columnar

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
)

// relation is a copied table or one of its partitions. DDL changes rows without running the triggers, so each step compares the
// relations with those of the previous step.
type relation struct {
	Table string `json:"table"`
	OID   int64  `json:"oid"`
	// Version changes if DDL alters a copied column, the triggers of change_log, or the relation's parent.
	Version string `json:"version"`

	Name      string `json:"-"` // quoted
	IsLogged  bool   `json:"-"` // all triggers of change_log exist and are enabled
	IsInitial bool   `json:"-"` // the relation has had this Version since its creation, so change_log has listed all its rows
}

// relationsSQL lists the relations of the tables in $1, a JSON object with the copied columns of each table. The version consists of
// the transactions that last wrote the catalog's rows. Neither VACUUM nor a failover changes those.
const relationsSQL = `
WITH RECURSIVE tree (name, columns, rel) AS (
	SELECT key, value, key::regclass::oid FROM jsonb_each($1::jsonb)
	UNION SELECT name, columns, inhrelid FROM tree JOIN pg_inherits ON inhparent = rel
), logging AS (SELECT tgrelid, tgenabled, xmin FROM pg_trigger WHERE tgfoid = 'log_change'::regproc)
SELECT name, rel::bigint, array_to_string(writers, ' '), rel::regclass::text,
	(SELECT count(*) >= 4 FROM logging WHERE tgrelid = rel AND tgenabled IN ('O', 'A')),
	(SELECT xmin::text = ALL (writers) FROM pg_type WHERE oid = (SELECT reltype FROM pg_class WHERE oid = rel)) IS TRUE
FROM tree, LATERAL (SELECT ARRAY(
	SELECT xmin::text FROM pg_attribute WHERE attrelid = rel AND columns ? attname
	UNION ALL SELECT xmin::text FROM logging WHERE tgrelid = rel
	UNION ALL SELECT xmin::text FROM pg_inherits WHERE inhrelid = rel
	ORDER BY 1)) catalog (writers)
ORDER BY 1, 2`

func readRelations(ctx context.Context, tx pgx.Tx) ([]relation, error) {
	columns := map[string][]string{}
	for _, t := range tables() {
		for _, c := range t.columns {
			columns[t.name] = append(columns[t.name], c.name)
		}
	}
	rows, _ := tx.Query(ctx, relationsSQL, columns) // CollectRows returns the error.
	return pgx.CollectRows(rows, pgx.RowToStructByPos[relation])
}

func (r relation) isSame(other relation) bool {
	return r.Table == other.Table && r.OID == other.OID && r.Version == other.Version
}

// checkLogged returns an error if a copy could not follow the changes of one of the relations.
func checkLogged(relations []relation) error {
	if i := slices.IndexFunc(relations, func(r relation) bool { return !r.IsLogged }); i >= 0 {
		return fmt.Errorf("the triggers log_insert, log_update, log_delete and log_truncate of the table %s are missing or disabled", relations[i].Name)
	}
	return nil
}

// compareRelations returns errObsolete if DDL may have changed the rows of the copied tables between two steps.
func compareRelations(ctx context.Context, tx pgx.Tx, before, now []relation) error {
	for _, r := range now {
		isNewPartition := r.IsInitial && r.IsLogged && r.Name != r.Table
		if !isNewPartition && !slices.ContainsFunc(before, r.isSame) {
			return fmt.Errorf("%w: the table %s was altered, replaced or attached", errObsolete, r.Name)
		}
	}
	for _, r := range before {
		if slices.ContainsFunc(now, r.isSame) {
			continue
		}
		var wasEmpty bool
		err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM change_log WHERE source = 'd' AND keys = int8send($1))`, r.OID).Scan(&wasEmpty)
		if err != nil {
			return err
		}
		if !wasEmpty {
			return fmt.Errorf("%w: a partition of the table %s was dropped or detached", errObsolete, r.Table)
		}
	}
	return nil
}

// NoteEmptyPartition tells the copies that tx drops a partition without rows, which needs no rebuild. name is quoted.
func NoteEmptyPartition(ctx context.Context, tx pgx.Tx, name string) error {
	_, err := tx.Exec(ctx, `INSERT INTO change_log (source, inserted, keys) VALUES ('d', false, int8send($1::text::regclass::oid::bigint))`, name)
	return err
}
