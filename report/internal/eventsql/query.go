package eventsql

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"
)

// Query collects the arguments of an SQL statement that is assembled from fragments. Argument $1 is the run ID, which
// the SQL of every population refers to.
type Query struct {
	tx   pgx.Tx
	Args []any
}

// Query starts a new statement for the scope's run.
func (s Scope) Query() *Query { return &Query{s.Tx, []any{s.Run}} }

// Arg adds v as an argument and returns its placeholder, with a cast to typ.
func (q *Query) Arg(v any, typ string) string {
	q.Args = append(q.Args, v)
	return "$" + strconv.Itoa(len(q.Args)) + "::" + typ
}

// Exec runs sql with the arguments of q.
func (q *Query) Exec(ctx context.Context, sql string) error {
	_, err := q.tx.Exec(ctx, sql, q.Args...)
	return err
}

// Collect runs sql with the arguments of q, and scans the rows into structs by column name. operation is the prefix of
// any error, such as "count units".
func Collect[Row any](ctx context.Context, q *Query, operation, sql string) ([]Row, error) {
	rows, err := q.tx.Query(ctx, sql, q.Args...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", operation, err)
	}
	found, err := pgx.CollectRows(rows, pgx.RowToStructByNameLax[Row])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", operation, err)
	}
	return found, nil
}
