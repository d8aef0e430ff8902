package eventsql

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"
)

// Query is SQL that is put together from parts, with its arguments. The first of them is the
// run, which the SQL of every population asks for.
type Query struct {
	tx   pgx.Tx
	Args []any
}

// Query begins a statement.
func (s Scope) Query() *Query { return &Query{s.Tx, []any{s.Run}} }

// Arg returns the place of v in the SQL.
func (q *Query) Arg(v any, typ string) string {
	q.Args = append(q.Args, v)
	return "$" + strconv.Itoa(len(q.Args)) + "::" + typ
}

// Exec runs a statement that was put together with q.
func (q *Query) Exec(ctx context.Context, sql string) error {
	_, err := q.tx.Exec(ctx, sql, q.Args...)
	return err
}

// Collect returns the rows of a statement that was put together with q, by the names of their
// columns. Its error says what the statement was to do.
func Collect[Row any](ctx context.Context, q *Query, what, sql string) ([]Row, error) {
	rows, err := q.tx.Query(ctx, sql, q.Args...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	found, err := pgx.CollectRows(rows, pgx.RowToStructByNameLax[Row])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return found, nil
}
