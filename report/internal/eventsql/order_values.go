package eventsql

// keptValueSQL returns a column of the event that gives an order its value. That event is the effective total or, if that total has no
// value, the last total that has one. The column of a refund or a distrusted total is never used. known is a column that is null for an
// event without a value.
func keptValueSQL(column, known string) string {
	gives := `items_total >= 0 AND NOT distrusted AND ` + known + ` IS NOT NULL`
	return `first_value(CASE WHEN ` + gives + ` THEN ` + column + ` END) OVER (
				PARTITION BY ` + orderAtCutoffSQL + ` ORDER BY NOT (` + gives + `), overruled, stands IS NOT TRUE, sequence_at DESC, id)`
}

// keepValuesSQL gives each effective total the value of its order, and removes the values from the refunds of an order without a value.
// purchases has the columns of resolveOrdersSQL and of decimalColumnsSQL.
func keepValuesSQL(purchases string) string {
	kept := func(column string) string {
		return `CASE WHEN stands THEN coalesce(` + keptValueSQL(column, `value`) + `, ` + column + `)
				WHEN order_id IS NULL OR ` + keptValueSQL(`value`, `value`) + ` IS NOT NULL THEN ` + column + ` END AS ` + column
	}
	return `
		SELECT unit_key, treatment, exposed, unsigned, id, order_id, items_total, discounts, currency,
			out_of_range, is_late, placed_at, overruled, stands, comes_off, is_void,
			` + kept(`value`) + `,
			` + kept(`digits`) + `,
			` + kept(`scale`) + `
		FROM (` + purchases + `) valued`
}
