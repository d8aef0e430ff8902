package trial

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/words"
)

// previewRows returns a header and the first n loaded rows, and the purchase totals by currency. For events, it omits
// empty columns.
func (t trial) previewRows(ctx context.Context, n int) (rows [][]string, totals []string, err error) {
	const joinUnit = ` JOIN unit u ON u.key = unit_key `
	var sql string
	switch to := t.feed.To; {
	case to.Events != nil:
		sql = `SELECT u.id AS unit, e.type, occurred_at, value, items_total, discounts, currency, order_id, properties FROM event e` + joinUnit + `ORDER BY 3, 1, 2, 8, 5, 4`
	case to.Assignments != nil:
		sql = `SELECT u.id AS unit, t.key AS treatment, assigned_at FROM assignment JOIN treatment t ON t.no = treatment` + joinUnit + `ORDER BY 1`
	case to.Attributes != nil:
		sql = `SELECT DISTINCT ON (u.id) u.id AS unit, attributes FROM unit_attribute` + joinUnit + `ORDER BY u.id, since DESC`
	case t.result.Run.Lines == 0:
		return nil, nil, nil
	default:
		for _, name := range to.Table.Columns.Names() {
			sql += ", " + pgx.Identifier{name}.Sanitize()
		}
		sql = `SELECT` + sql[1:] + ` FROM feeds.` + pgx.Identifier{to.Table.Name}.Sanitize() + ` ORDER BY _file, _line`
	}
	if rows, err = t.query(ctx, sql+` LIMIT `+strconv.Itoa(max(n, 0))); err != nil {
		return nil, nil, err
	}
	for column := len(rows[0]) - 1; column >= 0 && t.feed.To.Events != nil; column-- {
		if !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[column] != "" }) {
			for i := range rows {
				rows[i] = slices.Delete(rows[i], column, column+1)
			}
		}
	}
	isCounted := `currency IS NOT NULL`
	if e := t.feed.To.Events; e != nil && e.ID == "" && t.feed.From.Kind() == feed.PostgreSQL {
		isCounted += ` AND (items_total <> 0 OR order_id IS NULL)` // A query's order does not count while its total is 0.
	}
	sums, err := t.query(ctx, `SELECT currency, count(*), sum(items_total - coalesce(discounts, 0)) FROM event WHERE `+isCounted+` GROUP BY 1 ORDER BY 1`)
	if err != nil {
		return nil, nil, err
	}
	for _, sum := range sums[1:] {
		count, _ := strconv.ParseInt(sum[1], 10, 64) // PostgreSQL returns valid integers here.
		minor, _ := strconv.ParseInt(sum[2], 10, 64)
		totals = append(totals, fmt.Sprintf("%s, total net of refunds: %s", words.CountNoun(count, "purchase"), words.Money(minor, sum[0])))
	}
	return rows, totals, nil
}
