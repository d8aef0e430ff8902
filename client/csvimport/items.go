package csvimport

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// itemColumn reads the item of a line as an id: 4711.0 would be another item than the shop's 4711.
type itemColumn struct {
	name    string
	place   int // -1: there is none
	exact   bool
	lacking int64 // events that models would learn from
}

// read returns "" for a line without one.
func (c *itemColumn) read(fields []string) (string, error) {
	if c.place < 0 {
		return "", nil
	}
	item := tabular.Trim(fields[c.place])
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

func (c *itemColumn) count(e client.ImportedEvent) {
	if _, has := e.Properties[client.ItemProperty]; !has && slices.Contains([]string{client.EventViewed, client.EventBasket, client.EventBought, client.EventReturned}, e.Type) {
		c.lacking++
	}
}

func (c *itemColumn) remarks() []string {
	switch {
	case c.lacking == 0:
		return nil
	case c.place < 0:
		return []string{"recommendations learn nothing from " + counted(c.lacking, "event") + " without an item: " +
			"--item-column names it, and with it the same lines are other events"}
	}
	return []string{"recommendations learn nothing from " + counted(c.lacking, "event") + " whose " + c.name + " is empty"}
}
