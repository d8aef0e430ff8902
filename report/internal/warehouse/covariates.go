package warehouse

import (
	"context"
	"fmt"
	"math/big"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/regression"
)

// covariatesSQL is the equivalent of the function of the same name in package eventsql. It returns "" if s does not adjust m.
func (r *session) covariatesSQL(ctx context.Context, s eventsql.Scope, m experiment.Metric) (string, error) {
	s, err := s.WithSoundHistory(ctx, m)
	if err != nil {
		return "", err
	}
	var branches []string
	for i, c := range eventsql.HistoryFilters(s, m) {
		events, err := r.eventsSQL(ctx, c)
		if err != nil {
			return "", err
		}
		counts := fmt.Sprintf(`placed >= exposed + (%d) AND placed < exposed + (%d)`, c.From.Microseconds(), c.To.Microseconds())
		adds := eventsql.HistoryValueSQL(`if(isNaN(val), 0, val)`)
		if c.Event == experiment.EventPurchase {
			adds, counts = `if(void, 0, total - discount)`, counts+` AND NOT (late OR beyond OR stray OR corrected)`
		}
		branches = append(branches, fmt.Sprintf(`
	SELECT person, cell, part, exposed, placed, materialize(toUInt8(%d)) AS is_other, materialize(toUInt8(stands AND NOT cancelled)) AS acts, toFloat64(%s) AS adds
	FROM %s WHERE %s`, i, adds, events, counts))
	}
	if branches == nil {
		return "", nil
	}
	columns := eventsql.CovariatesSQL(m)
	for i, expression := range columns {
		columns[i] = fmt.Sprintf(`toInt64(%s) AS z%d`, expression, i)
	}
	// A sum of floats is exact up to 9e15, and so is any amount that a covariate can have.
	return `
SELECT person, cell, part, exposed, ` + strings.Join(columns, ", ") + `
FROM (
	SELECT person, cell, part, exposed, toFloat64(countIf(acts AND NOT is_other)) AS events, sumIf(adds, NOT is_other) AS amount,
		toFloat64(countIf(acts AND NOT is_other AND placed >= exposed - ` + itoa(analysis.RecentPeriod.Microseconds()) + `)) AS recent,
		toFloat64(countIf(acts AND is_other)) AS denominators
	FROM (` + strings.Join(branches, "\n\tUNION ALL") + `)
	GROUP BY person, cell, part, exposed
)`, nil
}

// momentsRow has the sums of the covariates and of their products, for the units of one segment and cell.
type momentsRow struct {
	part, cell int64
	sums       []*big.Int
}

// momentBase splits a product of two covariates into two digits, whose sums cannot overflow.
const momentBase = 1 << 31

// readMoments aggregates the table xpd_history over the units that m includes.
func (r *session) readMoments(ctx context.Context, m experiment.Metric) (out []momentsRow, err error) {
	var terms, sums []string
	for i := range analysis.CountCovariates(m) {
		terms = append(terms, fmt.Sprint(`z`, i))
	}
	for _, p := range regression.Pairs(len(terms)) {
		terms = append(terms, fmt.Sprintf(`z%d * z%d`, p[0], p[1]))
	}
	for _, term := range terms {
		sums = append(sums, fmt.Sprintf(`sum(intDiv(%s, %d)), sum(%[1]s - intDiv(%[1]s, %[2]d) * %[2]d)`, term, int64(momentBase)))
	}
	isMature := `1`
	if primary, _ := eventsql.EventFilters(r.Events, m); primary.MaturesAfter > 0 {
		isMature = `exposed < ` + itoa(r.Events.WindowCutoff(primary.MaturesAfter).UnixMicro())
	}
	rows, err := r.queryInts(ctx, `SELECT part, cell, `+strings.Join(sums, ", ")+` FROM xpd_history WHERE `+isMature+` GROUP BY part, cell`)
	for _, n := range rows {
		row := momentsRow{part: n[0], cell: n[1]}
		for i := range terms {
			sum := new(big.Int).Mul(big.NewInt(n[2+2*i]), big.NewInt(momentBase))
			row.sums = append(row.sums, sum.Add(sum, big.NewInt(n[3+2*i])))
		}
		out = append(out, row)
	}
	return out, err
}

// covariateSumsSQL returns the last columns of histogramSQL: the sum of each covariate over the row's units, or over its converted units if m
// is a proportion.
func covariateSumsSQL(m experiment.Metric) string {
	if m.Kind.Traits().Share {
		return eachCovariate(m, `, sum(z%d * n0)`)
	}
	return eachCovariate(m, `, sum(z%d)`)
}

// eachCovariate repeats a format with the number of each covariate.
func eachCovariate(m experiment.Metric, format string) string {
	var b strings.Builder
	for i := range analysis.CountCovariates(m) {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

// joinCovariatesSQL returns a join that adds the covariates to a FROM item with the column person.
func joinCovariatesSQL(m experiment.Metric) string {
	return ` ALL LEFT JOIN (SELECT person` + eachCovariate(m, `, z%d`) + ` FROM xpd_history) AS history USING (person)`
}
