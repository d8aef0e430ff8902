package csvimport

import (
	"errors"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// moneyColumns read the purchase of a row. Numbers with a fraction are in major units,
// such as euros, and whole numbers in minor ones, such as cents, unless the file shows
// that its fractions are only left out where they are 0.
type moneyColumns struct {
	items, discounts, currency, order int // places; -1 is none
	names                             [2]string
	given                             string // currency of all rows
	mark                              cells.Mark

	whole, fraction string // the first of their kind, but for 0
	wholeIsMajor    bool
	evidence        struct{ major, minor bool } // of what whole numbers are
	decided, all    bool                        // by the caller; all rows were looked at
	points, commas  bool
}

const notMoney = "must be a whole number of minor units, such as cents, or an amount such as 19.99"

func newMoneyColumns(t *tabular.Table, e Events) (*moneyColumns, error) {
	m := &moneyColumns{
		items: -1, names: [2]string{e.ItemsTotalColumn, e.DiscountsColumn}, mark: e.mark(),
		wholeIsMajor: e.WholeAmounts == "major", decided: e.WholeAmounts != "",
	}
	var errs [5]error
	m.items, errs[0] = findOptional(t, e.ItemsTotalColumn)
	m.discounts, errs[1] = findOptional(t, e.DiscountsColumn)
	m.currency, errs[2] = findOptional(t, e.CurrencyColumn)
	m.order, errs[4] = findOptional(t, e.OrderColumn)
	m.given, errs[3] = cells.Currency(e.Currency)
	return m, errors.Join(errs[:]...)
}

// findOptional returns -1 for an empty name.
func findOptional(t *tabular.Table, name string) (int, error) {
	if name == "" {
		return -1, nil
	}
	return t.Column(name)
}

// currencyOf returns "" if only the amounts can tell it.
func (m *moneyColumns) currencyOf(fields []string) (string, error) {
	if m.currency < 0 {
		return m.given, nil
	}
	cell := tabular.Trim(fields[m.currency])
	if cells.IsAbsent(cell) {
		return "", nil
	}
	return cells.Currency(cell)
}

// amount reads the amount at a place. It returns false if there is none.
func (m *moneyColumns) amount(fields []string, place int, currency string) (cells.Amount, bool, error) {
	if place < 0 {
		return cells.Amount{}, false, nil
	}
	cell := tabular.Trim(fields[place])
	if cells.IsAbsent(cell) {
		return cells.Amount{}, false, nil
	}
	a, err := cells.ParseAmount(cell, m.mark, currency)
	return a, err == nil, err
}

// look surveys a row. It has seen enough only when there are no more.
func (m *moneyColumns) look(fields []string) bool {
	if m.items < 0 {
		return true
	}
	currency, err := m.currencyOf(fields)
	if err != nil {
		return false
	}
	var both [2]cells.Amount
	for i, place := range []int{m.items, m.discounts} {
		a, ok, err := m.amount(fields, place, currency)
		if err != nil || !ok {
			continue
		}
		both[i] = a
		m.points = m.points || a.Mark == cells.Point
		m.commas = m.commas || a.Mark == cells.Comma
		switch {
		case a.Zero():
		case !a.Whole():
			m.fraction = first(m.fraction, tabular.Trim(fields[place]))
			// 1234.5 was 1234.50 once, and 20 beside it 20.00.
			m.evidence.major = m.evidence.major || a.Scale == 1
		default:
			m.whole = first(m.whole, tabular.Trim(fields[place]))
		}
	}
	if both[0].Digits != "" && both[1].Digits != "" {
		m.evidence.minor = m.evidence.minor || exceeds(both, true)
		m.evidence.major = m.evidence.major || exceeds(both, false)
	}
	return false
}

func first(known, cell string) string {
	if known != "" {
		return known
	}
	return cell
}

// exceeds reports whether the discounts would be above the total, which they never are.
func exceeds(amounts [2]cells.Amount, major bool) bool {
	items, err := amounts[0].Minor(amounts[0].Currency, major)
	if err != nil || items < 0 {
		return false
	}
	discounts, err := amounts[1].Minor(amounts[1].Currency, major)
	return err == nil && discounts > items
}

// settle decides what whole numbers are, if there are fractions beside them.
func (m *moneyColumns) settle(all bool) error {
	m.all = all
	if m.mark == cells.MarkUnknown && m.points != m.commas {
		m.mark = cells.Point
		if m.commas {
			m.mark = cells.Comma
		}
	}
	switch {
	case m.decided, m.fraction == "":
	case m.evidence.major != m.evidence.minor:
		m.wholeIsMajor, m.decided = m.evidence.major, true
	case m.whole != "":
		return m.doubt(m.whole)
	}
	return nil
}

func (m *moneyColumns) doubt(whole string) error {
	return fmt.Errorf("%s: %w", m.names[0], &cells.DoubtError{
		Text: whole, Readings: fmt.Sprintf("in minor units, such as cents, or in the units of %s, which is there too", m.fraction),
		Decide: "--whole-amounts minor or major",
	})
}

// minor returns an amount in minor units, as far as the survey has shown what it is.
func (m *moneyColumns) minor(a cells.Amount, cell string) (int64, error) {
	switch {
	case m.decided || a.Zero():
	case a.Whole() && m.fraction != "":
		return 0, m.doubt(cell)
	case !a.Whole() && m.fraction == "" && !m.all:
		return 0, fmt.Errorf("%s has a fraction, and the rows before have none, which counted as minor units: say --whole-amounts minor or major", cell)
	}
	return a.Minor(a.Currency, m.wholeIsMajor)
}

// read returns false if a row has no purchase.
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
		if e.OrderID, err = cells.ID(fields[m.order]); err != nil {
			return e, false, fmt.Errorf("the order: %w", err)
		}
	}
	for i, place := range []int{m.items, m.discounts} {
		a, ok, err := m.amount(fields, place, currency)
		if err != nil {
			return e, false, moneyError(m.names[i], err)
		}
		if !ok {
			continue
		}
		n, err := m.minor(a, tabular.Trim(fields[place]))
		if err != nil {
			return e, false, moneyError(m.names[i], err)
		}
		if i == 0 {
			if !isCode(a.Currency) {
				return e, false, errors.New("the currency must be three letters, such as EUR")
			}
			e.ItemsTotal, e.Currency = &n, a.Currency
		} else {
			e.Discounts = &n
		}
	}
	return e, true, nil
}

func isCode(s string) bool {
	return len(s) == 3 && strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

func moneyError(column string, err error) error {
	if errors.Is(err, cells.ErrNotNumber) {
		return errors.New(column + " " + notMoney)
	}
	if _, doubt := errors.AsType[*cells.DoubtError](err); doubt {
		return fmt.Errorf("%s: %w", column, err)
	}
	return fmt.Errorf("%s %w", column, err)
}

// restate writes amounts so that they read the same beside any others.
func (m *moneyColumns) restate(fields []string) {
	if m.items < 0 || m.fraction == "" {
		return
	}
	currency, err := m.currencyOf(fields)
	if err != nil {
		return
	}
	for _, place := range []int{m.items, m.discounts} {
		a, ok, err := m.amount(fields, place, currency)
		if err != nil || !ok {
			continue
		}
		if n, err := m.minor(a, ""); err == nil {
			fields[place] = words.PlainAmount(n, a.Currency)
		}
	}
}
