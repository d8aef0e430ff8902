package eventsql

import (
	"context"
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// PostgreSQL's type numeric is exact at any size. DuckDB has no such type, so its queries compute with 128-bit integers, whose
// sums can overflow silently. Each query therefore uses a form that fits the sum of all magnitudes, which bounds every total.
// Counts and money are integers already. Event values are converted to a fixed-point form.

const (
	maxDigits       = 37 // of the sum of all magnitudes in the fixed-point form; smaller digits are dropped
	maxNarrowDigits = 18 // of a sum whose square fits into 128 bits
)

// fixedPoint says how a DuckDB query represents a metric's values. The zero value leaves the numbers as they are.
type fixedPoint struct {
	scale   int  // a value v is represented as v · 10^scale
	isMixed bool // some values have another scale
	isWide  bool // a sum of products may not fit into 128 bits
}

// decimalColumnsSQL selects the value of the event e as digits · 10^-scale. PostgreSQL converts a float8 through its text form,
// because a direct cast drops digits.
func (q *Query) decimalColumnsSQL() string {
	return q.choose(`e.value::text::numeric AS digits, 0 AS scale`, `e.value_digits AS digits, e.value_scale AS scale`)
}

// parseDecimalSQL is like decimalColumnsSQL, for the text in the column number.
func (q *Query) parseDecimalSQL() string {
	return q.choose(`number::numeric AS digits, 0 AS scale`, `replace(number, '.', '')::hugeint AS digits, length(split_part(number, '.', 2)) AS scale`)
}

// withFixedPoint returns a copy of s that can sum the values of m exactly.
func (s Scope) withFixedPoint(ctx context.Context, m experiment.Metric) (Scope, error) {
	kind := m.Kind.Traits()
	s, err := s.forKind(kind, m.Event).checkAmounts(ctx)
	if err != nil {
		return s, err
	}
	if s.fixed = (fixedPoint{}); s.duck == nil || !kind.NeedsValue && !kind.Money || kind.Quantile {
		return s, nil
	}
	m.Per, m.PerFilter = "", "" // A denominator is a count.
	q, scale := s.query(), `0`
	if kind.NeedsValue {
		scale = `scale`
	}
	events, _ := metricEventsSQL(q, s, m)
	rows, err := collectOnce[struct{ Lowest, Highest, WholeDigits int }](ctx, s, q, "find the range of the metric's values", `
SELECT min(scale) AS lowest, max(scale) AS highest, floor(max(log10(total) - scale) + log10(greatest(count(*), 1)) + 1)::integer AS whole_digits
FROM (
	SELECT `+scale+` AS scale, sum(magnitude::float8) AS total FROM (`+events+`) act WHERE fate IN ('counts', 'other') AND magnitude > 0 GROUP BY 1
) scales`)
	if err != nil {
		return s, err
	}
	found := rows[0]
	s.fixed.scale = min(found.Highest, maxDigits-found.WholeDigits)
	s.fixed.isMixed = found.Lowest != found.Highest || s.fixed.scale != found.Highest
	s.fixed.isWide = s.fixed.scale+found.WholeDigits > maxNarrowDigits
	return s, nil
}

// convertSQL converts digits, whose scale is in the column scale, to the fixed-point form. The form is chosen for the events that
// count, so all other events get the value 0.
func (f fixedPoint) convertSQL(digits string) string {
	if !f.isMixed {
		return digits
	}
	powers := make([]string, 39)
	for i := range powers {
		powers[i] = "1" + strings.Repeat("0", i)
	}
	factor := fmt.Sprintf(`([%s]::hugeint[])[least(abs(scale - (%d)), 38) + 1]`, strings.Join(powers, ", "), f.scale)
	return fmt.Sprintf(`CASE WHEN fate <> 'counts' THEN 0 WHEN scale <= %d THEN %s * %s ELSE %[2]s // %[3]s END`, f.scale, digits, factor)
}

// unit returns the value that the number 1 represents.
func (f fixedPoint) unit() *big.Rat {
	r, _ := new(big.Rat).SetString("1e" + strconv.Itoa(-f.scale))
	return r
}

// limbBits is the size of the three parts into which a wide number is split. Sums of their products fit into 128 bits.
const limbBits = 42

// sumSQL returns the sum of the products a · b as text for parseSum. b may be "1".
func (f fixedPoint) sumSQL(a, b string) string {
	if !f.isWide {
		return `coalesce(sum(` + strings.TrimSuffix(a+` * `+b, ` * 1`) + `), 0)::text`
	}
	split := func(n string) []string {
		if n == "1" {
			return []string{n}
		}
		base := strconv.Itoa(1 << limbBits)
		return []string{`(` + n + ` // ` + base + ` // ` + base + `)`, `(` + n + ` // ` + base + ` % ` + base + `)`, `(` + n + ` % ` + base + `)`}
	}
	terms := make([]string, len(split(a))+len(split(b))-1)
	for i, x := range split(a) {
		for j, y := range split(b) {
			terms[i+j] += ` + ` + x + ` * ` + y
		}
	}
	return `concat_ws(' ', sum(` + strings.Join(terms, `), sum(`) + `))`
}

// parseSum parses a decimal number, or the digits of a number in base 2^limbBits, which are separated by spaces.
func parseSum(text string) (*big.Rat, error) {
	sum := new(big.Rat)
	for digit := range strings.FieldsSeq(text) {
		r, ok := new(big.Rat).SetString(digit)
		if !ok {
			return nil, fmt.Errorf("the sum %q is not a number", text)
		}
		sum.Add(sum.Mul(sum, big.NewRat(1<<limbBits, 1)), r)
	}
	return sum, nil
}

// FormatDecimal prints all digits of a finite decimal fraction.
func FormatDecimal(r *big.Rat) string {
	digits, _ := r.FloatPrec()
	return r.FloatString(digits)
}

// SumList adds up lists of numbers exactly, element by element.
type SumList []*big.Rat

// Add adds n times factor to the element i. The elements must first be added in their order. Add overwrites n.
func (l *SumList) Add(i int, n, factor *big.Rat) {
	if i == len(*l) {
		*l = append(*l, new(big.Rat))
	}
	if n.Sign() != 0 {
		(*l)[i].Add((*l)[i], n.Mul(n, factor))
	}
}

// addText adds the results of sumSQL, which commas separate.
func (l *SumList) addText(list string, factor *big.Rat) error {
	if list == "" {
		return nil
	}
	for i, text := range strings.Split(list, ",") {
		n, err := parseSum(text)
		if err != nil {
			return err
		}
		l.Add(i, n, factor)
	}
	return nil
}

// Format prints all digits of each sum.
func (l *SumList) Format() (texts []string) {
	for _, n := range *l {
		texts = append(texts, FormatDecimal(n))
	}
	return texts
}
