package csvimport

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// moneyColumns reads the purchase of a line. Decimals are in major units, such as euros. Integers are in minor units,
// such as cents, unless the file shows that integers are major units whose zero fraction was omitted.
// A cells.Amount is Whole if it is an integer, and a cells.DoubtError reports an ambiguous cell.
type moneyColumns struct {
	items, discounts, currency, order int        // column indexes, or -1; items is the column with the total
	names                             [2]string  // the names of the total and discounts columns
	defaultCurrency                   string     // the currency of all lines, if there is no currency column
	mark                              cells.Mark // the decimal mark

	firstInteger, firstDecimal string // the first nonzero integer and the first nonzero decimal
	integerColumn              string // the name of the column that has firstInteger
	firstPrice                 string // the first nonzero integer that is displayed like a price, such as 20 €
	integersAreMajor           bool   // integers are in major units
	hasDroppedZeros            bool   // a decimal has a single digit, which suggests that integers are in major units
	mixed                      unitVotes
	unitKnown                  bool // the unit of integers is known
	scannedAll                 bool // every line was inspected
	points, commas             bool // whether a decimal point and a decimal comma were seen
	markDoubt                  markDoubt
}

const wholeAmountsAdvice = "--whole-amounts minor or major"

func newMoneyColumns(t *tabular.Table, e Events) (*moneyColumns, error) {
	m := &moneyColumns{
		items: -1, names: [2]string{e.ItemsTotalColumn, e.DiscountsColumn}, mark: e.mark(),
		integersAreMajor: e.WholeAmounts == "major", unitKnown: e.WholeAmounts != "",
	}
	var errs [5]error
	m.items, errs[0] = findOptional(t, e.ItemsTotalColumn)
	m.discounts, errs[1] = findOptional(t, e.DiscountsColumn)
	m.currency, errs[2] = findOptional(t, e.CurrencyColumn)
	m.order, errs[4] = findOptional(t, e.OrderColumn)
	m.defaultCurrency, errs[3] = cells.Currency(e.Currency)
	return m, errors.Join(errs[:]...)
}

// findOptional returns the index of a column, or -1 if name is empty.
func findOptional(t *tabular.Table, name string) (int, error) {
	if name == "" {
		return -1, nil
	}
	return t.Column(name)
}

// currencyOf returns the line's currency, or "" if the currency must come from the amount cells.
func (m *moneyColumns) currencyOf(fields []string) (string, error) {
	if m.currency < 0 {
		return m.defaultCurrency, nil
	}
	cell := tabular.Trim(fields[m.currency])
	if cells.IsAbsent(cell) {
		return "", nil
	}
	return cells.Currency(cell)
}

// parseAmount parses the amount in a column. It returns false if the column or the cell is absent.
func (m *moneyColumns) parseAmount(fields []string, index int, currency string) (cells.Amount, bool, error) {
	if index < 0 {
		return cells.Amount{}, false, nil
	}
	cell := tabular.Trim(fields[index])
	if cells.IsAbsent(cell) {
		return cells.Amount{}, false, nil
	}
	a, err := cells.ParseAmount(cell, m.mark, currency)
	return a, err == nil, err
}

// inspect collects evidence about the amounts' format. It reports whether further lines can be skipped, which is never the case
// if there is a money column, because any later line can change the result.
func (m *moneyColumns) inspect(fields []string) bool {
	if m.items < 0 {
		return true
	}
	currency, err := m.currencyOf(fields)
	if err != nil {
		return false
	}
	var amounts [2]cells.Amount
	for i, index := range []int{m.items, m.discounts} {
		a, ok, err := m.parseAmount(fields, index, currency)
		if err != nil || !ok {
			continue
		}
		amounts[i] = a
		m.points = m.points || a.Mark == cells.Point
		m.commas = m.commas || a.Mark == cells.Comma
		if !a.Zero() {
			m.markDoubt.inspect(tabular.Trim(fields[index]), a)
		}
		switch {
		case a.Zero():
		case !a.Whole():
			m.firstDecimal = firstNonEmpty(m.firstDecimal, tabular.Trim(fields[index]))
			// A single decimal digit shows that trailing zeros were dropped: 1234.5 was 1234.50, so 20 was 20.00.
			m.hasDroppedZeros = m.hasDroppedZeros || a.Scale == 1
		default:
			m.firstInteger, m.integerColumn = firstNonEmpty(m.firstInteger, tabular.Trim(fields[index])), firstNonEmpty(m.integerColumn, m.names[i])
		}
	}
	m.mixed.add(amounts)
	return false
}

// inspectDisplay looks for an integer total that has a currency in its cell, or that a workbook shows as money. Such a total
// is probably not in minor units.
func (m *moneyColumns) inspectDisplay(row tabular.Row) {
	if m.items < 0 || m.unitKnown || m.firstPrice != "" || m.firstDecimal != "" {
		return
	}
	cell := tabular.Trim(row.Fields[m.items])
	hasCurrency := strings.ContainsFunc(cell, func(r rune) bool { return r != 'e' && r != 'E' && unicode.In(r, unicode.Sc, unicode.L) }) // E is an exponent.
	if !hasCurrency && !slices.Contains(row.ShownAsMoney, m.items) {
		return
	}
	currency, _ := m.currencyOf(row.Fields) // read rejects a line with an invalid currency or amount.
	if a, ok, _ := m.parseAmount(row.Fields, m.items, currency); ok && a.Whole() && !a.Zero() && words.CurrencyDigits(a.Currency) > 0 {
		m.firstPrice = cell
	}
}

// explainUnit returns a clause for the note on the first purchase, or "" unless the unit of its amounts is only the default.
func (m *moneyColumns) explainUnit(currency string) string {
	if m.unitKnown || m.firstDecimal != "" || words.CurrencyDigits(currency) == 0 {
		return ""
	}
	return ", because whole amounts are minor units unless --whole-amounts is major"
}

func firstNonEmpty(known, cell string) string {
	if known != "" {
		return known
	}
	return cell
}

// unitVotes counts the lines that have one integer and one decimal as their total and discount, and how many of them suggest each unit for
// integers. Only a majority decides, because a voucher can exceed the total of a small order.
type unitVotes struct{ lines, major, minor int }

func (v *unitVotes) add(amounts [2]cells.Amount) {
	if amounts[0].Zero() || amounts[1].Zero() || amounts[0].Whole() == amounts[1].Whole() {
		return
	}
	v.lines++
	if discountExceedsTotal(amounts, true) {
		v.minor++
	}
	if discountExceedsTotal(amounts, false) {
		v.major++
	}
}

// discountExceedsTotal reports whether the discount would exceed the total if integers were in major units (or minor
// units, if major is false). A true result speaks against that unit. amounts holds the total and the discount.
func discountExceedsTotal(amounts [2]cells.Amount, major bool) bool {
	items, err := amounts[0].Minor(amounts[0].Currency, major)
	if err != nil || items < 0 {
		return false
	}
	discounts, err := amounts[1].Minor(amounts[1].Currency, major)
	return err == nil && discounts > items
}

// resolveFormat chooses the decimal mark and, if integers and decimals are mixed, the unit of integers.
// scannedAll is true if every line was inspected. It returns an error if the mark or the unit of integers remains ambiguous.
func (m *moneyColumns) resolveFormat(scannedAll bool) error {
	m.scannedAll = scannedAll
	if m.mark == cells.MarkUnknown && m.points != m.commas {
		m.mark = cells.Point
		if m.commas {
			m.mark = cells.Comma
		}
	}
	if err := m.markDoubt.explain(m.unitKnown && !m.integersAreMajor); err != nil && m.mark == cells.MarkUnknown {
		return fmt.Errorf("%s: %w", m.names[0], err)
	}
	suggestsMajor, suggestsMinor := m.hasDroppedZeros || 2*m.mixed.major > m.mixed.lines, 2*m.mixed.minor > m.mixed.lines
	switch {
	case m.firstPrice != "" && m.firstDecimal == "":
		return fmt.Errorf("%s: %w", m.names[0], &cells.DoubtError{
			Text: m.firstPrice, Readings: "in minor units, such as cents, or in major units as its format suggests", Decide: wholeAmountsAdvice,
		})
	case m.unitKnown, m.firstDecimal == "":
	case suggestsMajor != suggestsMinor:
		m.integersAreMajor, m.unitKnown = suggestsMajor, true
	case m.firstInteger != "":
		return m.explainError(m.integerColumn, m.ambiguityError(m.firstInteger))
	}
	return nil
}

// ambiguityError returns the error for an integer amount that could be in minor or in major units.
func (m *moneyColumns) ambiguityError(integer string) error {
	return &cells.DoubtError{
		Text: integer, Readings: fmt.Sprintf("in minor units, such as cents, or in major units like %s in the same file", m.firstDecimal),
		Decide: wholeAmountsAdvice,
	}
}

// toMinorUnits converts an amount to minor units. It returns an error if the scan did not determine the amount's unit.
func (m *moneyColumns) toMinorUnits(a cells.Amount, cell string) (int64, error) {
	switch {
	case m.unitKnown || a.Zero():
	case a.Whole() && m.firstDecimal != "":
		return 0, m.ambiguityError(cell)
	case !a.Whole() && m.firstDecimal == "" && !m.scannedAll:
		return 0, fmt.Errorf("%s is a decimal, but the earlier rows have only integers, which were read as minor units: specify --whole-amounts minor or major", cell)
	}
	return a.Minor(a.Currency, m.integersAreMajor)
}

// read returns e with the line's purchase filled in. It returns false if the line has no purchase.
func (m *moneyColumns) read(fields []string, e client.ImportedEvent) (client.ImportedEvent, bool, error) {
	if m.items < 0 || cells.IsAbsent(tabular.Trim(fields[m.items])) {
		return e, false, nil
	}
	e.Type = experiment.EventPurchase
	currency, err := m.currencyOf(fields)
	if err != nil {
		return e, false, err
	}
	e.Currency = currency
	if m.order >= 0 {
		if e.OrderID, err = readOrderID(fields[m.order]); err != nil {
			return e, false, fmt.Errorf("order ID: %w", err)
		}
	}
	for i, index := range []int{m.items, m.discounts} {
		a, ok, err := m.parseAmount(fields, index, currency)
		if err != nil {
			return e, false, m.explainError(m.names[i], err)
		}
		if !ok {
			continue
		}
		n, err := m.toMinorUnits(a, tabular.Trim(fields[index]))
		if err != nil {
			return e, false, m.explainError(m.names[i], err)
		}
		if i == 0 {
			if !isCurrencyCode(a.Currency) {
				return e, false, errors.New("the currency must be a three-letter code, such as EUR")
			}
			e.ItemsTotal, e.Currency = &n, a.Currency
		} else {
			e.Discounts = &n
		}
	}
	return e, true, nil
}

// readOrderID returns the order ID in a cell, or "" for a placeholder.
func readOrderID(cell string) (string, error) {
	if order, _ := experiment.AdmitOrder(tabular.Trim(cell)); order == "" {
		return "", nil
	}
	return cells.ID(cell)
}

func isCurrencyCode(s string) bool {
	return len(s) == 3 && strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

// describeValidAmount says how to write an amount, given the unit in which this file's integers are read.
func (m *moneyColumns) describeValidAmount() string {
	switch {
	case m.integersAreMajor:
		return "a number in major units, such as 20 or 19.99"
	case !m.unitKnown && m.firstDecimal != "": // An integer would be ambiguous.
		return "a decimal amount such as 19.99"
	}
	return "an integer in minor units, such as cents, or a decimal amount such as 19.99"
}

func (m *moneyColumns) explainError(column string, err error) error {
	if errors.Is(err, cells.ErrNotNumber) {
		return errors.New(column + " must be " + m.describeValidAmount())
	}
	if isAmbiguous(err) {
		return fmt.Errorf("%s: %w", column, err)
	}
	return fmt.Errorf("%s %w", column, err)
}

// normalize rewrites a line's amounts so that their meaning does not depend on other lines.
func (m *moneyColumns) normalize(fields []string) {
	if m.items < 0 || m.firstDecimal == "" {
		return
	}
	currency, err := m.currencyOf(fields)
	if err != nil {
		return
	}
	for _, index := range []int{m.items, m.discounts} {
		a, ok, err := m.parseAmount(fields, index, currency)
		if err != nil || !ok {
			continue
		}
		if n, err := m.toMinorUnits(a, ""); err == nil {
			fields[index] = words.PlainAmount(n, a.Currency)
		}
	}
}
