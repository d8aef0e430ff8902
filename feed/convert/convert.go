// Package convert makes rows of the lines of a feed's files, by the readers of xpd import and the
// feed's formulas.
//
// It goes through the lines three times, and holds one part of them at a time: to see what their
// cells leave open, to count what would be rejected, and to hand them out in parts. The same lines
// always give the same parts, so that a load can go on where another one ended.
package convert

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Converter reads the files of one feed, one at a time.
type Converter struct {
	feed    feed.Feed
	reading reading
	slots   []slot
	where   *formula
	out     []int // the slots of the target's columns
}

// slot is a column of the file, something about the file, or what a formula makes.
type slot struct {
	name    string
	formula *formula
}

const (
	fileName     = "file.name"
	fileModified = "file.modified"
)

// Compile returns a *feed.Mistake for a formula that is wrong.
func Compile(f feed.Feed) (*Converter, error) {
	c := &Converter{feed: f}
	c.reading.clock.Zone, _ = cells.Zone(f.Read.TimeZone) // Parse has tried it
	c.reading.clock.Order = cells.Order(f.Read.DateOrder)
	env, err := c.reading.language()
	if err != nil {
		return nil, fmt.Errorf("set up the language of formulas: %w", err)
	}
	for _, column := range f.Columns {
		made, err := compile(env, column.Value, c.slotOf)
		if err != nil {
			return nil, f.Wrong("columns."+column.Name, "%v", err)
		}
		c.slots = append(c.slots, slot{column.Name, &made})
	}
	if f.Where != "" {
		where, err := compile(env, f.Where, c.slotOf)
		if err == nil && !where.gives.IsAssignableType(cel.BoolType) {
			err = errors.New(`want a condition, such as status != "test"`)
		}
		if err != nil {
			return nil, f.Wrong("where", "%v", err)
		}
		c.where = &where
	}
	for _, name := range newTarget(f, &c.reading).columns() {
		slot, _ := c.slotOf(name)
		c.out = append(c.out, slot)
	}
	return c, nil
}

// slotOf returns the last formula of that name so far, or else the file's column.
func (c *Converter) slotOf(name string) (int, *cel.Type) {
	for i, s := range slices.Backward(c.slots) {
		if s.name == name && s.formula != nil {
			return i, s.formula.gives
		} else if s.name == name {
			return i, cel.StringType
		}
	}
	c.slots = append(c.slots, slot{name: name})
	return len(c.slots) - 1, cel.StringType
}

// wanted returns the columns that files have to have, or may have.
func (c *Converter) wanted() []string {
	var names []string
	for _, s := range c.slots {
		if s.formula == nil && s.name != fileName && s.name != fileModified {
			names = append(names, s.name)
		}
	}
	return names
}

// cursor works out the target's columns, line after line.
type cursor struct {
	*Converter

	shape  *Shape
	places []int // of each slot in a line; -1: none
	values slots
	fields []string
}

func (c *cursor) bind(shape *Shape) error {
	header := tabular.Table{Header: shape.Names}
	c.shape, c.places = shape, make([]int, len(c.slots))
	c.values, c.fields = make(slots, len(c.slots)), make([]string, len(c.out))
	wanted := c.wanted()
	for i, s := range c.slots {
		c.places[i] = -1
		if s.formula != nil || !slices.Contains(wanted, s.name) {
			continue
		}
		place, err := header.Column(s.name)
		switch {
		case err == nil:
			c.places[i] = place
		case strings.HasSuffix(err.Error(), "twice"):
			return err
		case !slices.Contains(c.feed.Read.Optional, s.name):
			return fmt.Errorf("%.600w; read.optional names columns that may be missing, read.rows a list within JSON", err)
		}
	}
	return nil
}

var errPassedOver = errors.New("where leaves it out")

// read fills c.fields as far as it can, and returns the reason to reject the line.
func (c *cursor) read(l Line) error {
	clear(c.fields)
	if l.Bad != "" {
		return errors.New(l.Bad)
	}
	for i, s := range c.slots {
		switch {
		case s.formula != nil:
			c.values[i] = s.formula.eval(&c.values)
		case c.places[i] >= 0:
			c.values[i] = types.String(l.Cells[c.places[i]])
		case s.name == fileName:
			c.values[i] = types.String(l.Shape.File)
		case s.name == fileModified:
			c.values[i] = types.String(l.Shape.Modified.UTC().Format("2006-01-02T15:04:05Z"))
		default:
			c.values[i] = types.String("")
		}
	}
	var reason error
	if c.where != nil {
		switch holds := c.where.eval(&c.values); holds {
		case types.False:
			return errPassedOver
		case types.True:
		default:
			reason = fmt.Errorf("where: %v", holds)
		}
	}
	for i, slot := range c.out {
		var err error
		if c.fields[i], err = cellOf(c.values[slot]); err != nil && reason == nil {
			reason = fmt.Errorf("%s: %w", c.slots[slot].name, err)
		}
	}
	return reason
}

// inFeedsWords names the fields of a feed where the readers name flags of xpd import.
func inFeedsWords(text string) string {
	if !strings.Contains(text, "--") && !strings.HasSuffix(text, "as CSV") && !strings.HasSuffix(text, "as text") {
		return text
	}
	text = strings.NewReplacer(
		"--time-zone", "read.time_zone", "--date-order", "read.date_order", "--decimal-mark", "read.decimal_mark", "--currency", "currency",
		"--event-id-column or --occurred-at-column", "id, or add them up by sum_lines",
		"--items-total-column, or what purchases are called by --purchase-type", "items_total",
		tabular.ErrMarkup.Error(), "is a web page, or XML: then name the element of a row by read.rows",
	).Replace(text)
	if strings.Contains(text, "after a data frame") {
		text += ", or mend it by a formula with id(…)"
	}
	return text
}
