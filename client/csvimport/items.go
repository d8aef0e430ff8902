package csvimport

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// itemColumn reads the ID of the item, such as a product, that a line's events are about. The cell is normalized like an ID,
// because 4711.0 would otherwise not match the application's item 4711.
type itemColumn struct {
	name    string
	index   int   // -1 if there is no item column
	exact   bool  // keep the cell as it is, without normalizing it
	missing int64 // the number of recommendation events that have no item
}

// read returns the line's item, or "" if the line has none.
func (c *itemColumn) read(fields []string) (string, error) {
	if c.index < 0 {
		return "", nil
	}
	item := tabular.Trim(fields[c.index])
	if c.exact {
		return item, nil
	} else if cells.IsAbsent(item) {
		return "", nil
	}
	item, err := cells.ID(item)
	if err != nil {
		return "", fmt.Errorf("%s: %w", c.name, err)
	}
	return item, nil
}

// countMissing counts e if recommendation models use its type but e has no item.
func (c *itemColumn) countMissing(e client.ImportedEvent) {
	if _, has := e.Properties[client.ItemProperty]; !has && slices.Contains([]string{client.EventViewed, client.EventBasket, client.EventBought, client.EventReturned}, e.Type) {
		c.missing++
	}
}

func (c *itemColumn) remarks() []string {
	switch {
	case c.missing == 0:
		return nil
	case c.index < 0:
		return []string{"recommendation models ignore " + pluralize(c.missing, "event") + " without an item: " +
			"specify the item with --item-column, which makes the same lines count as new events"}
	}
	return []string{"recommendation models ignore " + pluralize(c.missing, "event") + " whose " + c.name + " is empty"}
}
