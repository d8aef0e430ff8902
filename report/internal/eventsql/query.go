package eventsql

import (
	"context"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/engine"
)

// columnarSession is a report's session in the report engine.
type columnarSession struct {
	*engine.Session

	onProgress func()
	tables     map[string]string // the names of the temporary tables, by their query
	pending    []string          // the statements that must run before the next query
}

// Query collects the arguments of an SQL statement that is assembled from fragments. Argument $1 is the run ID, which
// the SQL of every population refers to.
type Query struct {
	tx   pgx.Tx
	duck *columnarSession // nil if the statement runs on PostgreSQL
	args []any
}

// query starts a new statement for the scope's run.
func (s Scope) query() *Query { return &Query{s.Tx, s.duck, []any{s.Run}} }

// postgresQuery starts a statement that needs tables or columns that only PostgreSQL has.
func (v View) postgresQuery(args ...any) *Query { return &Query{tx: v.Tx, args: args} }

// Arg adds v as an argument and returns its placeholder, with a cast to the PostgreSQL type typ.
func (q *Query) Arg(v any, typ string) string {
	q.args = append(q.args, v)
	return "$" + strconv.Itoa(len(q.args)) + "::" + typ
}

// shared returns a FROM item for a subquery that several statements of a report need. DuckDB computes the subquery once, into a
// temporary table. PostgreSQL plans it as part of each statement, because a standby cannot create tables.
func (q *Query) shared(sql string) string {
	if q.duck == nil {
		return `(` + sql + `)`
	}
	sql = q.toDuckDB(sql)
	name, ok := q.duck.tables[sql]
	if !ok {
		name = "shared_" + strconv.Itoa(len(q.duck.tables))
		q.duck.tables[sql], q.duck.pending = name, append(q.duck.pending, `CREATE TEMP TABLE `+name+` AS `+sql)
	}
	return name
}

// collect runs sql with the arguments of q, and scans the rows into structs by column name. operation is the prefix of
// any error, such as "count units".
func collect[Row any](ctx context.Context, q *Query, operation, sql string) (found []Row, err error) {
	if q.duck != nil {
		found, err = collectFromEngine[Row](ctx, q.duck, q.toDuckDB(sql))
	} else {
		rows, _ := q.tx.Query(ctx, sql, q.args...) // CollectRows returns the error.
		found, err = pgx.CollectRows(rows, pgx.RowToStructByNameLax[Row])
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", operation, err)
	}
	return found, nil
}

// collectOne is collect for a statement that returns exactly one row.
func collectOne[Row any](ctx context.Context, q *Query, operation, sql string) (row Row, err error) {
	rows, err := collect[Row](ctx, q, operation, sql)
	if err != nil {
		return row, err
	}
	return rows[0], nil
}

// collectOnce is collect for a statement whose rows cover several calls of an analysis.Source, such as one call per segment.
// The caller must not change the rows.
func collectOnce[Row any](ctx context.Context, s Scope, q *Query, operation, sql string) ([]Row, error) {
	if s.Only != nil {
		return collect[Row](ctx, q, operation, sql)
	}
	for _, earlier := range s.results[sql] {
		if rows, ok := earlier.rows.([]Row); ok && reflect.DeepEqual(earlier.args, q.args) {
			return rows, nil
		}
	}
	rows, err := collect[Row](ctx, q, operation, sql)
	if err == nil {
		s.results[sql] = append(s.results[sql], cachedRows{q.args, rows})
	}
	return rows, err
}

type cachedRows struct {
	args []any
	rows any
}

func collectFromEngine[Row any](ctx context.Context, s *columnarSession, sql string) ([]Row, error) {
	for ; len(s.pending) > 0; s.pending = s.pending[1:] {
		if err := s.Exec(ctx, s.pending[0]); err != nil {
			return nil, err
		}
		s.onProgress()
	}
	result, err := s.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	s.onProgress()
	rows := make([]Row, len(result.Rows))
	for column, name := range result.Columns {
		field, ok := reflect.TypeFor[Row]().FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, strings.ReplaceAll(name, "_", "")) })
		if !ok {
			return nil, fmt.Errorf("no field for the column %s", name)
		}
		for i, values := range result.Rows {
			if !setField(reflect.ValueOf(&rows[i]).Elem().FieldByIndex(field.Index), values[column]) {
				return nil, &engine.Error{Message: fmt.Sprintf("the value %v of the column %s does not fit the type %v", values[column], name, field.Type)}
			}
		}
	}
	return rows, nil
}

// setField stores a value of an engine.Result, and reports whether the types match.
func setField(field reflect.Value, value any) bool {
	if value == nil {
		return true
	}
	if field.Kind() == reflect.Pointer {
		field.Set(reflect.New(field.Type().Elem()))
		field = field.Elem()
	}
	switch n, isInt := value.(int64); {
	case isInt && field.Type() == reflect.TypeFor[time.Time]():
		field.Set(reflect.ValueOf(time.UnixMicro(n)))
	case isInt && field.CanInt() && !field.OverflowInt(n):
		field.SetInt(n)
	case field.Type() == reflect.TypeOf(value):
		field.Set(reflect.ValueOf(value))
	default:
		return false
	}
	return true
}
