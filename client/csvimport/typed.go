package csvimport

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// typedLines read a log, in which every line is one event.
type typedLines struct {
	fixed    string // type of all
	purchase string // what purchases are called
	column   string
	place    int // of the type; -1 is none
	value    *valueColumn
	renamed  string // the first type that no event can have as it stands
}

func newTypedLines(t *tabular.Table, e Events) (*typedLines, error) {
	if e.Type == "" && e.TypeColumn == "" {
		return nil, nil //nolint:nilnil // lines are no log
	}
	l := &typedLines{fixed: typeOf(e.Type), purchase: experiment.EventPurchase, column: e.TypeColumn}
	if e.PurchaseType != "" {
		l.purchase = typeOf(e.PurchaseType)
	}
	var err error
	if l.place, err = findOptional(t, e.TypeColumn); err != nil {
		return nil, err
	}
	if e.ValueColumn != "" {
		place, err := t.Column(e.ValueColumn)
		if err != nil {
			return nil, err
		}
		l.value = &valueColumn{EventColumn: EventColumn{Column: e.ValueColumn, Number: true}, place: place, mark: e.mark()}
	}
	return l, nil
}

// typeOf writes "Product Viewed" as product_viewed, which can be a type.
func typeOf(name string) string {
	return strings.Join(strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r == ' ' || r == '.' || r == ':' || r == '/' }), "_")
}

func (l *typedLines) look(fields []string) bool {
	return l == nil || l.value == nil || l.value.look(fields)
}

func (l *typedLines) settle() {
	if l != nil && l.value != nil {
		l.value.settle()
	}
}

func (l *typedLines) remark() string {
	if l == nil || l.renamed == "" {
		return ""
	}
	return fmt.Sprintf("types are written in small letters and without blanks: %q is %s", l.renamed, typeOf(l.renamed))
}

// read returns the event of a line, and whether it is a purchase.
func (l *typedLines) read(fields []string, e client.ImportedEvent) (client.ImportedEvent, bool, error) {
	e.Type = l.fixed
	if l.place >= 0 {
		cell := tabular.Trim(fields[l.place])
		if cells.IsAbsent(cell) {
			return e, false, fmt.Errorf("%s is empty", l.column)
		}
		if e.Type = typeOf(cell); e.Type != cell && l.renamed == "" {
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
