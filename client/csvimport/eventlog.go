package csvimport

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// eventLog reads a file in which every line is one event.
type eventLog struct {
	fixed    string       // the type of all lines, if there is no type column
	purchase string       // the type that denotes a purchase
	column   string       // the name of the type column, or empty
	index    int          // the index of the type column, or -1
	value    *valueColumn // nil if there is no value column
	renamed  string       // the first type that had to be normalized
}

// newEventLog returns nil if e does not describe an event log. All methods except read accept a nil eventLog.
func newEventLog(t *tabular.Table, e Events) (*eventLog, error) {
	if e.Type == "" && e.TypeColumn == "" {
		return nil, nil //nolint:nilnil // the file is not an event log
	}
	l := &eventLog{fixed: normalizeType(e.Type), purchase: experiment.EventPurchase, column: e.TypeColumn}
	if e.PurchaseType != "" {
		l.purchase = normalizeType(e.PurchaseType)
	}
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
	return strings.Join(strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r == ' ' || r == '.' || r == ':' || r == '/' }), "_")
}

// inspect examines a line to detect the number format of the value column, and reports whether further lines can be skipped.
func (l *eventLog) inspect(fields []string) bool {
	return l == nil || l.value == nil || l.value.inspect(fields)
}

func (l *eventLog) resolveFormat() {
	if l != nil && l.value != nil {
		l.value.resolveFormat()
	}
}

// remark returns a note if event types had to be normalized, and otherwise "".
func (l *eventLog) remark() string {
	if l == nil || l.renamed == "" {
		return ""
	}
	return fmt.Sprintf("event types were converted to lower case without spaces: %q became %s", l.renamed, normalizeType(l.renamed))
}

// read returns e with the line's type and value filled in, and whether the line is a purchase. The caller must read the
// amounts of a purchase.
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
	if e.Type == l.purchase {
		return e, true, nil
	}
	if l.value != nil {
		var err error
		if e.Value, _, err = l.value.read(fields); err != nil {
			return e, false, err
		}
	}
	return e, false, nil
}
