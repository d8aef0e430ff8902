package recovery

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Suppressing triggers also suppresses PostgreSQL's foreign key checks and cascades, so a restore checks the keys itself,
// after it has changed all tables. The order of the tables therefore does not matter, and references can form cycles.

// foreignKey is a foreign key from or to a restored table. In the expressions, c is a referencing row and p a referenced row.
type foreignKey struct {
	Name               string
	Child, ChildKind   string
	Parent, ParentKind string
	Outgoing, Incoming bool // the restored table has the referencing rows, the referenced rows, or both
	Cascades           bool // deleting a referenced row deletes or changes the referencing rows
	Validated          bool
	Match              string // the condition that c refers to p
	Applies            string // the condition that c must have a referenced row
	Columns, Values    string // the referencing columns, for a message and as an expression

	ChildPeriod, ParentPeriod string // the PERIOD columns of a temporal key, or ""
}

// foreignKeysSQL returns the foreign keys of the table $1, of its partitions, and of the tables that it is a partition of.
const foreignKeysSQL = `
WITH family (oid) AS (
	SELECT $1::text::regclass UNION SELECT relid FROM pg_partition_tree($1::text::regclass) UNION SELECT relid FROM pg_partition_ancestors($1::text::regclass)
)
SELECT quote_ident(conname), conrelid::regclass::text, child.relkind::text, confrelid::regclass::text, parent.relkind::text,
	conrelid IN (SELECT oid FROM family), confrelid IN (SELECT oid FROM family), confdeltype NOT IN ('a', 'r'), convalidated, k.*
FROM pg_constraint f JOIN pg_class child ON child.oid = conrelid JOIN pg_class parent ON parent.oid = confrelid, LATERAL (
	SELECT string_agg(format('p.%I OPERATOR(%s.%s) c.%I%s', p.attname, oprnamespace::regnamespace, oprname, c.attname,
			CASE WHEN p.attcollation NOT IN (0, c.attcollation) AND c.attcollation <> 0 THEN ' COLLATE ' || p.attcollation::regcollation::text END), ' AND '),
		string_agg(format('num_nulls(c.%I) = 0', c.attname), CASE confmatchtype WHEN 'f' THEN ' OR ' ELSE ' AND ' END),
		string_agg(quote_ident(c.attname), ', ' ORDER BY n), string_agg('c.' || quote_ident(c.attname), ', ' ORDER BY n),
		coalesce(min(quote_ident(c.attname)) FILTER (WHERE is_period), ''), coalesce(min(quote_ident(p.attname)) FILTER (WHERE is_period), '')
	FROM unnest(conkey, confkey, conpfeqop) WITH ORDINALITY u (child_column, parent_column, operator, n)
	JOIN pg_attribute c ON (c.attrelid, c.attnum) = (conrelid, child_column)
	JOIN pg_attribute p ON (p.attrelid, p.attnum) = (confrelid, parent_column)
	JOIN pg_operator o ON o.oid = operator,
	LATERAL (SELECT to_jsonb(f) ->> 'conperiod' = 'true' AND n = cardinality(conkey)) temporal (is_period)
) k
WHERE contype = 'f' AND conparentid = 0 AND (to_jsonb(f) ->> 'conenforced') IS DISTINCT FROM 'false'
	AND (conrelid IN (SELECT oid FROM family) OR confrelid IN (SELECT oid FROM family))
ORDER BY 2, 1`

// check returns an error if the changes to t have left a row without its referenced row.
func (k foreignKey) check(ctx context.Context, live *pgx.Conn, t *table) error {
	if k.Outgoing && t.change.Inserted > 0 {
		// As in PostgreSQL's own check, the row lock keeps the referenced row from being deleted until the restore commits.
		key, err := k.findOrphan(ctx, live, "(c.tableoid, c.ctid) IN (SELECT * FROM "+insertedRows+")", "FOR KEY SHARE")
		if err != nil {
			return err
		}
		if key != "" && !k.Validated {
			return fmt.Errorf("a restored row of %s would violate foreign key %s, because %s has no row for %s: the key is NOT VALID, "+
				"so if the row is older than the key, drop the key for the restore, and otherwise add --table %[3]s", k.Child, k.Name, k.Parent, key)
		}
		if key != "" {
			return fmt.Errorf("a restored row of %s would violate foreign key %s, because %s has no row for %s: restore both tables together by adding --table %[3]s",
				k.Child, k.Name, k.Parent, key)
		}
	}
	if k.Incoming && t.change.Removed > 0 { // The table's lock excludes new references.
		key, err := k.findOrphan(ctx, live, "EXISTS (SELECT FROM "+t.change.KeptIn+" p WHERE "+k.Match+")", "")
		if err != nil {
			return err
		}
		if key != "" {
			return fmt.Errorf("a row of %s with %s refers to a row that the restore would remove from %s (foreign key %s): "+
				"restore both tables together by adding --table %[1]s, or use --missing-rows", k.Child, key, k.Parent, k.Name)
		}
	}
	return nil
}

// findOrphan returns the key of a row that meets a condition and has no referenced row, or "".
func (k foreignKey) findOrphan(ctx context.Context, live *pgx.Conn, condition, locking string) (string, error) {
	referenced := fmt.Sprintf("FROM %s p WHERE %s %s", onlyTable(k.Parent, k.ParentKind), k.Match, locking)
	if k.ChildPeriod != "" { // Match finds the rows that overlap the period, and together they must cover it.
		referenced = fmt.Sprintf("FROM (SELECT p.%s %s) p (period) HAVING c.%s OPERATOR(pg_catalog.<@) pg_catalog.range_agg(p.period)", k.ParentPeriod, referenced, k.ChildPeriod)
	}
	// OFFSET 0 keeps the planner from looking up, and locking, the referenced rows of other rows.
	values, err := queryValue[string](ctx, live, fmt.Sprintf(
		"SELECT ROW(%s)::text FROM (SELECT c.* FROM %s c WHERE (%s) AND %s OFFSET 0) c WHERE NOT EXISTS (SELECT %s) LIMIT 1",
		k.Values, onlyTable(k.Child, k.ChildKind), k.Applies, condition, referenced))
	if errors.Is(err, pgx.ErrNoRows) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("check foreign key %s of %s: %w", k.Name, k.Child, err)
	}
	return "(" + k.Columns + ")=" + values, nil
}
