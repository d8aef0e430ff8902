package warehouse

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

func outOfRangeSQL() string {
	const amounts = `ifNull(items_total, 0), ifNull(discounts, 0)`
	return fmt.Sprintf(`(greatest(%s) > %d OR least(%[1]s) < -%[2]d)`, amounts, int64(experiment.MaxAmount))
}

// findOutOfRange sets r.hasOutOfRange if any purchase has an out-of-range amount. If none has, monetary metrics and counting
// metrics can share one table of orders.
func (r *session) findOutOfRange(ctx context.Context) error {
	n, err := r.queryInt(ctx, `SELECT count() `+r.fromVersionsSQL("events")+` AND `+r.eventTypeSQL(experiment.EventPurchase, false)+` AND `+outOfRangeSQL())
	r.hasOutOfRange = n > 0
	return err
}

// eventsSQL returns a subquery or a table with the events that c selects, regardless of their time. The result has the columns
// person, cell, part, exposed and unsigned of exposedEventsSQL, and these columns:
//
//   - late is true if the event took effect, or its order was placed, after the cutoff.
//   - val and cur are the event's value and currency, and beyond is true if the value or amount is out of range.
//   - placed is the time of the event or, for a purchase, the time at which its order was placed.
//   - stray is true for a refund whose order is unknown.
//   - stands is true if the event is its order's effective total, and corrected is true if another event supersedes it.
//   - void is true if the order was cancelled or refunded in full, and cancelled is true for the effective total of such an order.
//   - total and discount are the amounts of a purchase. Other events do not have these two columns.
func (r *session) eventsSQL(ctx context.Context, c eventsql.EventFilter) (string, error) {
	outOfRange := `0`
	switch {
	case c.Kind.Money && r.hasOutOfRange:
		outOfRange = outOfRangeSQL()
	case c.Kind.NeedsValue:
		outOfRange = fmt.Sprintf(`abs(ifNull(value, 0)) > %g`, experiment.MaxValue)
	}
	// ClickHouse 18.16 fails on a constant column that comes from a shard, so the columns are materialized.
	condition, columns := r.eventTypeSQL(c.Event, c.SkipUnsigned), `materialize(toUInt8(`+outOfRange+`)) AS beyond, `
	if !c.Since.IsZero() {
		condition += ` AND occurred_at_us >= ` + microsSQL(&c.Since)
	}
	if c.Kind.NeedsValue { // NaN represents a missing value, because groupArray skips NULL
		columns += `ifNull(value, nan) AS val`
	} else {
		columns += `materialize(toFloat64(0)) AS val`
	}
	if c.Event != experiment.EventPurchase {
		if c.Where != nil {
			condition += ` AND ` + propertiesSQL(c)
		}
		return `(
SELECT person, cell, part, exposed, after_cutoff AS late, unsigned, beyond, val, t AS placed, 0 AS stray, 0 AS corrected, 1 AS stands, 0 AS void, 0 AS cancelled, '' AS cur
FROM ` + r.exposedEventsSQL(condition, columns, c.IsBaseline) + `)`, nil
	}
	hasProperty, matches := `0`, `0` // Bit i stands for the filter's property i.
	for i, name := range listProperties(c) {
		one := c
		one.Where = &experiment.Conditions{name: (*c.Where)[name]}
		hasProperty += fmt.Sprintf(` + %d * %s`, 1<<i, hasPropertySQL(name))
		matches += fmt.Sprintf(` + %d * ifNull(%s, 0)`, 1<<i, propertiesSQL(one))
	}
	sql := r.ordersSQL(r.exposedEventsSQL(condition, fmt.Sprintf(`%s, %s, ifNull(discounts, 0) AS off, ifNull(currency, '') AS code,
		materialize(%s) AS tells, materialize(%s) AS matches`, columns, orderColumnsSQL(), hasProperty, matches), c.IsBaseline), c)
	if r.orders[sql] == "" {
		r.orders[sql] = fmt.Sprint("xpd_orders", len(r.orders))
		if err := r.exec(ctx, createTempTableSQL(r.orders[sql], sql)); err != nil {
			return "", err
		}
	}
	return r.orders[sql], nil
}

// listProperties returns the names of the filtered properties.
func listProperties(c eventsql.EventFilter) []string {
	if c.Where == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(*c.Where))
}

// orderColumnsSQL selects the columns that place a purchase among the events of its order. ordersSQL describes these columns.
func orderColumnsSQL() string {
	return fmt.Sprintf(`key AS name, substring(key, 15, 1) = '5' AND isNull(id_origin) AS derived, isNotNull(order_id) AS named, ifNull(order_id, key) AS order_name,
		assumeNotNull(occurred_at_us) AS occurred, isNotNull(valid_from_us) AS dated, isNull(created_at_us) AS unstamped,
		assumeNotNull(ifNull(valid_until_us, toInt64(%d))) AS held_until, assumeNotNull(ifNull(created_at_us, received_at_us)) AS sent,
		assumeNotNull(items_total) AS amount, ifNull(sender, %d) AS trust`, int64(farFuture), experiment.SenderServer)
}

func isVersionSQL() string {
	return fmt.Sprint(`dated AND amount >= 0 AND trust = `, int(experiment.SenderServer))
}

// These are the equivalents of ordertable.NotFromFileSQL, of ordertable.FromTableSQL, and of isFileRowSQL in package eventsql.
const (
	isNotFromFileSQL = `(NOT derived OR substring(name, 20, 1) = '0')`
	isFromTableSQL   = `derived AND substring(name, 20, 1) = '1'`
	isFileRowSQL     = `unstamped AND derived AND substring(name, 20, 1) NOT IN ('0', '1')`
)

// forceReadSQL returns an always-true condition that mentions columns. ClickHouse 18.16 does not read a column that
// only lambdas refer to.
func forceReadSQL(columns string) string { return `NOT ignore(` + columns + `)` }

// lateChangesSQL is the equivalent of the function of the same name in package eventsql. It selects the names of the events that repeat
// the timestamp of an earlier total, and were sent after the cutoff. purchases has the columns that ordersSQL describes, and ends with a WHERE clause.
func lateChangesSQL(purchases, cutoff string) string {
	return fmt.Sprintf(`
SELECT name FROM (
	SELECT name, sent_at, occurred_at, is_total, is_row, times, sents, are_totals, are_rows FROM (
		SELECT exposed, minIf(sent, amount >= 0) AS first_sent, groupArray(name) AS names, groupArray(dated) AS dateds, groupArray(occurred) AS times,
			groupArray(sent) AS sents, groupArray(amount >= 0) AS are_totals, groupArray(`+isFileRowSQL+`) AS are_rows
		FROM %[1]s AND named AND (amount >= 0 OR NOT unstamped OR `+isNotFromFileSQL+`) AND NOT (dated AND NOT unstamped AND t > occurred AND sent = t)
		GROUP BY person, exposed, beyond, order_name, trust
		HAVING count() > 1 AND max(sent) > %[2]s
	)
	ARRAY JOIN names AS name, dateds AS is_dated, sents AS sent_at, times AS occurred_at, are_totals AS is_total, are_rows AS is_row
	WHERE NOT is_dated AND sent_at > %[2]s AND (sent_at > first_sent + %[3]d OR NOT is_total AND sent_at < first_sent - %[3]d)
)
WHERE arrayExists((x, r, a, f) -> a AND (sent_at > r OR NOT is_total)
		AND x - occurred_at <= %[5]d AND occurred_at - x <= if(is_total AND is_row AND NOT f, %[5]d, %[4]d), times, sents, are_totals, are_rows)
	AND `+forceReadSQL(`occurred_at, sent_at, is_total, is_row`),
		purchases, cutoff, eventsql.SentTogetherWithin.Microseconds(), eventsql.RepeatedWithin.Microseconds(), experiment.ClockSkew.Microseconds())
}

// ordersSQL is the equivalent of resolveOrdersSQL, filterOrdersSQL and keepValuesSQL in package eventsql, with arrays instead of
// window functions. Lambdas must not capture arrays, because ClickHouse would copy the captured array for each element.
//
// purchases is the subquery with the purchase events. An event is overruled (overs) if a more trusted sender reported a total for
// the same order, or if the last version supersedes the event (olds). It is accepted (heards) unless it is
// overruled and does not give the order's time. If c has a property filter, the result has only the
// orders that match.
//
// In purchases, derived is true if xpd has derived the event's ID, named is true if the event has an order ID, sent is its creation stamp or else its arrival time, dated is true if it has
// valid_from, unstamped is true if it has no creation stamp, held_until is when its order left the unit, off is its discount, code is its currency, trust is its sender (lower is more trusted), and tells has a bit for each filtered
// property that it has. Within the query, standing is the array index of the effective total, tableds marks the versions that a table has reported, and givens has the values that can be the order's value.
// eventsSQL describes the columns of the result.
func (r *session) ordersSQL(purchases string, c eventsql.EventFilter) string {
	const carried = `person, cell, part, exposed, changed_late, beyond, named, totals, ts, rs, names, amounts, offs, codes, vals, unsigneds, tellings, matchings, versions, tableds`
	skew, cutoff := itoa(experiment.ClockSkew.Microseconds()), microsSQL(r.bounds.Until)
	repeatedWithin := itoa(eventsql.RepeatedWithin.Microseconds())
	if c.IsBaseline {
		cutoff = `(exposed + (` + itoa(c.CutoffOffset.Microseconds()) + `))`
	}
	purchases += ` WHERE held_until > least(` + cutoff + `, ` + microsSQL(r.bounds.AsOf) + `)`
	if c.HasLookback {
		purchases += ` AND occurred >= exposed + (` + itoa(c.Lookback.Microseconds()) + `)`
	}
	isLate := `t > ` + cutoff
	if r.bounds.Until != nil || c.IsBaseline {
		isLate += ` OR name IN (` + lateChangesSQL(purchases, cutoff) + `)`
	}
	isVersion := isVersionSQL()
	const isUnsequenced = `amount > 0 AND unstamped AND NOT dated AND ` + isNotFromFileSQL
	const mayEcho = `amount > 0 AND NOT dated AND ` + isNotFromFileSQL
	grouped := `
	SELECT person, cell, part, exposed, ` + isLate + ` AS changed_late, beyond, named, groupArray(occurred) AS ts, groupArray(sent) AS rs, groupArray(name) AS names,
		groupArray(amount) AS amounts, groupArray(off) AS offs, groupArray(code) AS codes, groupArray(val) AS vals, groupArray(unsigned) AS unsigneds,
		groupArray(tells) AS tellings, groupArray(matches) AS matchings, groupArray(trust) AS trusts, groupArray(` + isVersion + `) AS versions,
		groupArray(` + isVersion + ` AND ` + isFromTableSQL + `) AS tableds,
		groupArray(` + isUnsequenced + `) AS unsequenceds, countIf(` + isVersion + `) AS version_count, maxIf(greatest(t, sent), ` + isVersion + `) AS last_change,
		groupArray(` + mayEcho + `) AS may_echos, maxIf(if(unstamped, t, sent), amount > 0 AND ` + isVersion + `) AS row_change,
		countIf(amount >= 0) AS totals, minIf(trust, amount >= 0) AS best, minIf(sent, amount >= 0) AS first_sent,
		greatest(first_sent, maxIf(sent, ` + isVersion + `)) AS placing_sent
	FROM ` + purchases + `
	GROUP BY person, cell, part, exposed, changed_late, beyond, named, order_name`
	accepted := `
	SELECT ` + carried + `,
		arrayMap((a, r, x, u, e) -> a >= 0 AND r < placing_sent OR u AND version_count > 0 AND x + ` + repeatedWithin + ` < last_change
				OR e AND r <= row_change + ` + skew + `,
			amounts, rs, ts, unsequenceds, may_echos) AS olds,
		arrayMap((s, old) -> old OR totals > 0 AND s > best, trusts, olds) AS overs, arrayMap((o, r) -> NOT o OR r = placing_sent, overs, rs) AS heards,
		arrayMap((s, r) -> NOT (totals = 0 OR s <= best OR r = first_sent), trusts, rs) AS mutes,
		arrayMap((v, a, s) -> if(a < 0 OR s > best, nan, v), vals, amounts, trusts) AS givens,
		arrayReduce('min', arrayFilter((x, a, r) -> a >= 0 AND r = placing_sent, ts, amounts, rs)) AS first_at
	FROM (` + grouped + `) WHERE ` + forceReadSQL(`totals, best, first_sent, placing_sent, version_count, last_change, row_change`)
	timed := `
	SELECT ` + carried + `, overs, olds, mutes, givens, first_at, arrayCount(h -> h, heards) AS purchases,
		arrayReduce('min', arrayFilter((x, a, h) -> a >= 0 AND h, ts, amounts, heards)) AS earliest,
		arrayReduce('max', arrayFilter((x, a, o) -> a >= 0 AND NOT o, ts, amounts, overs)) AS latest,
		arrayReduce('max', arrayFilter((r, a, o) -> a >= 0 AND NOT o, rs, amounts, overs)) AS last_sent
	FROM (` + accepted + `)`
	ranked := `
	SELECT ` + carried + `, overs, olds, mutes, givens, purchases, totals = 0 AND named AS stray,
		multiIf(totals = 0, ts[1], first_at <= earliest + ` + skew + `, first_at, earliest) AS placed,
		arraySort((i, o, a, x, r, n) -> (o, a < 0, NOT (a = 0 AND (x = latest OR r = last_sent)), x < latest - ` + skew + `, -r, -x, n),
			arrayEnumerate(ts), overs, amounts, ts, rs, names)[1] AS standing
	FROM (` + timed + `) WHERE ` + forceReadSQL(`latest, last_sent`)
	priced := `SELECT ` + carried + `, overs, olds, mutes, givens, purchases, stray, placed, standing, codes[standing] AS standing_code FROM (` + ranked + `)`
	chosen, missing := []string{`1`}, 0 // missing is whether a missing property matches.
	if c.AllowsMissing {
		missing = 1
	}
	for i := range listProperties(c) {
		chosen = append(chosen, fmt.Sprintf(`bitAnd(arraySort(
			(m, mute, tl, a, old, v, x, r, n) -> (mute, bitAnd(tl, %d) = 0, a < 0, old, NOT (old AND v), if(stray, 0, greatest(x - placed, placed - x)), r, n),
			arrayMap((m, old, v) -> if(old AND v, %d, m), matchings, olds, tableds),
			mutes, tellings, amounts, olds, tableds, ts, rs, names)[1], %[1]d) != 0
			AND %[3]s`, 1<<i, missing<<i, forceReadSQL(`stray, placed`)))
	}
	return `
SELECT person, cell, part, exposed, changed_late OR NOT stray AND placed > ` + cutoff + ` AS late, beyond, unsigned, placed, stray,
	if(stands OR named AND isNaN(kept_val), kept_val, own_val) AS val, total, discount, cur, total >= 0 AND no = standing AS stands, overruled OR NOT (stands OR total < 0 AND NOT zero) AS corrected, void, stands AND void AS cancelled
FROM (
	SELECT person, cell, part, exposed, changed_late, beyond, named, placed, stray, standing, amounts[standing] = 0 AS zero,
		arraySum(arrayFilter((a, o, k) -> a < 0 AND NOT o AND k = standing_code, amounts, overs, codes)) AS refunds,
		arraySum(arrayFilter((d, a, o, k) -> a < 0 AND NOT o AND k = standing_code, offs, amounts, overs, codes)) AS refunded_off,
		totals > 0 AND (zero AND (purchases > 1 OR versions[standing]) OR refunds < 0 AND (refunds + amounts[standing] <= 0
			OR amounts[standing] > offs[standing] AND refunds + amounts[standing] <= refunded_off + offs[standing])) AS void,
		if(isNaN(givens[standing]), arraySort((v, o, r, n) -> (isNaN(v), o, -r, n), givens, overs, rs, names)[1], givens[standing]) AS kept_val,
		amounts, offs, codes, vals, unsigneds, overs, arrayEnumerate(amounts) AS nos
	FROM (` + priced + `)
	WHERE ` + strings.Join(chosen, ` AND `) + ` AND ` + forceReadSQL(`standing_code`) + `
)
ARRAY JOIN amounts AS total, offs AS discount, codes AS cur, vals AS own_val, unsigneds AS unsigned, overs AS overruled, nos AS no`
}
