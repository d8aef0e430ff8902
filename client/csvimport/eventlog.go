package csvimport

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// eventLog reads a file in which every line is one event.
type eventLog struct {
	fixed     string       // the type of all lines, if there is no type column
	purchases []string     // the types that denote a purchase
	refunds   []string     // the types that denote a refund
	column    string       // the name of the type column, or empty
	index     int          // the index of the type column, or -1
	value     *valueColumn // nil if there is no value column
	renamed   string       // the first type that had to be normalized

	positiveRefunds, negativeRefunds int64 // the number of refunds by the sign of their total in the file
}

// listPurchaseTypes returns the normalized types of the lines that are purchases.
func (e Events) listPurchaseTypes() []string {
	if types := normalizeTypes(append(slices.Clip(e.PurchaseTypes), e.PurchaseType)); len(types) > 0 {
		return types
	}
	return []string{experiment.EventPurchase}
}

// IsRefundType reports whether an event type, as the file spells it, is one of e.RefundTypes.
func (e Events) IsRefundType(name string) bool {
	return slices.ContainsFunc(e.RefundTypes, func(t string) bool { return normalizeType(t) == normalizeType(name) })
}

// validateTypes returns an error if the refund types can have no effect, or contradict the purchase types.
func (e Events) validateTypes() error {
	if len(normalizeTypes(e.RefundTypes)) > 0 && (e.Type+e.TypeColumn == "" || e.ItemsTotalColumn == "") {
		return errors.New("--refund-type requires --items-total-column, and either --type-column or --type")
	}
	if types := e.listPurchaseTypes(); slices.ContainsFunc(types, e.IsRefundType) {
		return fmt.Errorf("the event type %s cannot be both a purchase and a refund: change --purchase-type or --refund-type", types[slices.IndexFunc(types, e.IsRefundType)])
	}
	return nil
}

// newEventLog returns nil if e does not describe an event log. All methods except read accept a nil eventLog.
func newEventLog(t *tabular.Table, e Events) (*eventLog, error) {
	if e.Type == "" && e.TypeColumn == "" {
		return nil, nil //nolint:nilnil // the file is not an event log
	}
	l := &eventLog{fixed: normalizeType(e.Type), purchases: e.listPurchaseTypes(), refunds: normalizeTypes(e.RefundTypes), column: e.TypeColumn}
	var err error
	if l.index, err = findOptional(t, e.TypeColumn); err != nil {
		return nil, err
	}
	if e.ValueColumn != "" {
		index, err := t.Column(e.ValueColumn)
		if err != nil {
			return nil, err
		}
		l.value = &valueColumn{EventColumn: EventColumn{Column: e.ValueColumn, Number: true}, index: index, mark: e.mark()}
	}
	return l, nil
}

// normalizeType converts a name such as "Product Viewed" to a valid event type such as product_viewed.
func normalizeType(name string) string {
	return strings.Join(strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return unicode.Is(unicode.Zs, r) || r == '.' || r == ':' || r == '/' }), "_")
}

// normalizeTypes returns the normalized names that are not empty.
func normalizeTypes(names []string) (types []string) {
	for _, name := range names {
		if t := normalizeType(name); t != "" {
			types = append(types, t)
		}
	}
	return types
}

// inspect examines a line to detect the number format of the value column, and reports whether further lines can be skipped.
func (l *eventLog) inspect(fields []string) bool {
	return l == nil || l.value == nil || l.value.inspect(fields)
}

// listRemarks returns notes on event types that had to be normalized, and on refunds with different signs.
func (l *eventLog) listRemarks() (notes []string) {
	if l == nil {
		return nil
	}
	if l.renamed != "" {
		notes = append(notes, fmt.Sprintf("event types were converted to lower case without spaces: %q became %s", l.renamed, normalizeType(l.renamed)))
	}
	if l.positiveRefunds > 0 && l.negativeRefunds > 0 {
		notes = append(notes, fmt.Sprintf("refunds have both positive (%d) and negative (%d) totals, and all of them are subtracted", l.positiveRefunds, l.negativeRefunds))
	}
	return notes
}

// isRefund reports whether a line has one of the refund types.
func (l *eventLog) isRefund(fields []string) bool {
	if l == nil || len(l.refunds) == 0 {
		return false
	}
	if l.index < 0 {
		return slices.Contains(l.refunds, l.fixed)
	}
	return slices.Contains(l.refunds, normalizeType(tabular.Trim(fields[l.index])))
}

// convertToRefund makes the amounts of a purchase negative.
func (l *eventLog) convertToRefund(e *client.ImportedEvent) error {
	switch total := *e.ItemsTotal; {
	case total == 0: // The service would take a total of 0 for a cancellation of the whole order.
		return errors.New("a refund needs a total other than 0")
	case total > 0:
		l.positiveRefunds++
		e.ItemsTotal = new(-total)
	default:
		l.negativeRefunds++
	}
	if e.Discounts != nil && *e.Discounts > 0 {
		e.Discounts = new(-*e.Discounts)
	}
	return nil
}

// read returns e with the line's type and value filled in, and whether the line is a purchase or a refund. The caller must
// read the amounts of such a line.
func (l *eventLog) read(fields []string, e client.ImportedEvent) (_ client.ImportedEvent, isPurchase bool, _ error) {
	e.Type = l.fixed
	if l.index >= 0 {
		cell := tabular.Trim(fields[l.index])
		if cells.IsAbsent(cell) {
			return e, false, fmt.Errorf("%s is empty", l.column)
		}
		if cell == tabular.Uncalculated {
			return e, false, fmt.Errorf("%s %w", l.column, cells.ErrUncalculated)
		}
		if e.Type = normalizeType(cell); e.Type != cell && l.renamed == "" {
			l.renamed = cell
		}
	}
	if slices.Contains(l.purchases, e.Type) || slices.Contains(l.refunds, e.Type) {
		return e, true, nil
	}
	if e.Type == experiment.EventPurchase { // The service would refuse a purchase without amounts.
		return e, false, errors.New("the event type purchase is not listed in --purchase-type: add it to store the line")
	}
	if l.value != nil {
		var err error
		if e.Value, _, err = l.value.read(fields); err != nil {
			return e, false, err
		}
	}
	return e, false, nil
}
