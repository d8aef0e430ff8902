// Package convert turns the lines of a feed's files into rows, using the parsers of xpd import and the feed's formulas
// (CEL expressions). A feed is a scheduled import, and its target is the kind of rows that it produces.
//
// The package reads the lines in three passes, and holds only one part (a batch of lines) in memory. The first pass
// detects the cell formats, the second counts the rejected lines, and the third produces the parts. The same lines
// always yield the same parts, so an interrupted load can resume.
package convert

import (
	"cmp"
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

// Converter converts the files of one feed, one file at a time.
type Converter struct {
	TempDir string // the directory for temporary files; "" for the system's default

	feed        feed.Feed
	cellParser  cellParser
	slots       []slot   // the named values of a line, in the order of evaluation
	where       *formula // the row filter, or nil if the feed has none
	targetSlots []int    // the index in slots of each target column

	canceled     func() error // returns an error once reading should stop; see SetContext
	sortRunBytes int          // extsort.Sorter.RunBytes, which only tests set
}

// slot is a named value of a line: a source column, a property of the file such as file.name, or the result of a
// formula.
type slot struct {
	name    string
	formula *formula
	inputs  []int // the slots that the formula reads

	optional bool // read.optional lists the column
}

// These pseudo-columns describe the source file.
const (
	fileName     = "file.name"
	fileModified = "file.modified"
)

// Compile returns the Converter of a feed. The error for an invalid formula is a *feed.Mistake.
func Compile(f feed.Feed) (*Converter, error) {
	c := &Converter{feed: f}
	c.cellParser.clock.Zone, _ = cells.Zone(f.Read.TimeZone) // feed.Parse has validated the zone.
	c.cellParser.clock.Order = cells.Order(f.Read.DateOrder)
	env, err := c.cellParser.newCELEnv()
	if err != nil {
		return nil, fmt.Errorf("set up the CEL environment: %w", err)
	}
	for _, column := range f.Columns {
		var inputs []int
		compiled, err := compile(env, column.Value, c.trackInputs(&inputs))
		if err != nil {
			return nil, f.Wrong("columns."+column.Name, "%v", err)
		}
		c.slots = append(c.slots, slot{name: column.Name, formula: &compiled, inputs: inputs})
	}
	if f.Where != "" {
		where, err := compile(env, f.Where, c.resolveSlot)
		if err == nil && !where.resultType.IsAssignableType(cel.BoolType) {
			err = errors.New(`must be a boolean expression, such as status != "test"`)
		}
		if err != nil {
			return nil, f.Wrong("where", "%v", err)
		}
		c.where = &where
	}
	for _, name := range newTarget(f, &c.cellParser).columns() {
		slot, _ := c.resolveSlot(name)
		c.targetSlots = append(c.targetSlots, slot)
	}
	return c, nil
}

// resolveSlot returns the index and type of the latest slot with the given name, so a formula shadows a source column.
// It adds a slot for a source column that has none yet.
func (c *Converter) resolveSlot(name string) (int, *cel.Type) {
	for i, s := range slices.Backward(c.slots) {
		if s.name == name && s.formula != nil {
			return i, s.formula.resultType
		} else if s.name == name {
			return i, cel.StringType
		}
	}
	c.slots = append(c.slots, slot{name: name, optional: name != fileName && name != fileModified && c.isOptional(name)})
	return len(c.slots) - 1, cel.StringType
}

// sourceColumns returns the required and optional columns that the feed reads from files.
func (c *Converter) sourceColumns() []string {
	var names []string
	for _, s := range c.slots {
		if s.formula == nil && s.name != fileName && s.name != fileModified {
			names = append(names, s.name)
		}
	}
	return names
}

// cursor computes the target's columns for one line at a time.
type cursor struct {
	*Converter

	shape   *Shape     // the file and header of the current line
	indexes []int      // each slot's index in Line.Cells, or -1
	values  slotValues // each slot's value for the current line
	fields  []string   // the target's columns for the current line
}

// bind looks up the feed's source columns in the header of a shape. It fails if a column occurs twice in the header, or
// if a required column is missing.
func (c *cursor) bind(shape *Shape) error {
	header := tabular.Table{Header: shape.Names}
	c.shape, c.indexes = shape, make([]int, len(c.slots))
	c.values, c.fields = make(slotValues, len(c.slots)), make([]string, len(c.targetSlots))
	wanted := c.sourceColumns()
	for i, s := range c.slots {
		c.indexes[i] = -1
		if s.formula != nil || !slices.Contains(wanted, s.name) {
			continue
		}
		index, err := header.Column(s.name)
		switch {
		case err == nil:
			c.indexes[i] = index
		case strings.HasSuffix(err.Error(), "twice"): // Package tabular has no error type for a duplicate column.
			return err
		case !s.optional && shape.lacksHeader:
			return missingColumnError{fmt.Errorf("%.600w; if the file has no header, name its columns in read.column_names", err)}
		case !s.optional:
			return missingColumnError{fmt.Errorf("%.600w; if the column may be missing, list it in read.optional; if the rows are in a nested JSON list, set read.rows", err)}
		}
	}
	return nil
}

var errFilteredOut = errors.New("the line is excluded by the where filter")

// read evaluates the formulas for the line l and fills c.fields, even with the valid columns of a line that is rejected. It returns
// the reason to reject the line, errFilteredOut if the where condition excludes the line, or nil.
func (c *cursor) read(l Line) error {
	clear(c.fields)
	if l.Bad != "" {
		return errors.New(l.Bad)
	}
	c.recordNumbers(l)
	for i, s := range c.slots {
		switch {
		case s.formula != nil:
			c.values[i] = s.formula.eval(&c.values)
		case c.indexes[i] >= 0:
			c.values[i] = c.readCell(l, c.indexes[i])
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
		switch matches := c.where.eval(&c.values); matches {
		case types.False:
			return errFilteredOut
		case types.True:
		default:
			reason = fmt.Errorf("where: %v", matches)
		}
	}
	c.cellParser.fieldTypes = c.cellParser.fieldTypes[:0]
	for i, slot := range c.targetSlots {
		var err error
		if c.fields[i], err = formatCell(c.values[slot]); err != nil && reason == nil {
			reason = fmt.Errorf("%s: %w", c.slots[slot].name, err)
		}
		c.restoreNumber(l, i)
		c.cellParser.fieldTypes = append(c.cellParser.fieldTypes, c.typeOfSlot(l, slot))
	}
	return cmp.Or(reason, c.checkCurrencies(l))
}

// rewordForFeed replaces the flags of xpd import in a parser's message with the corresponding fields of a feed
// definition.
func rewordForFeed(text string) string {
	if !strings.Contains(text, "--") && !strings.HasSuffix(text, "as CSV") && !strings.HasSuffix(text, "as text") {
		return text
	}
	text = strings.NewReplacer(
		"--time-zone", "read.time_zone", "--date-order", "read.date_order", "--decimal-mark", "read.decimal_mark", "--currency", "currency",
		"--event-id-column or --occurred-at-column", "id, or add them up by sum_lines",
		"--item-column", "to.events.item", "--whole-amounts", "to.events.amounts",
		"--items-total-column, or set the event type of purchases with --purchase-type", "items_total",
		"--purchase-type", "to.events.purchase_types", "--refund-type", "to.events.refund_types", "--value-column", "to.events.value",
		"--sheet", "read.sheet", "--encoding", "read.encoding", "--separator", "read.separator", "--column-names", "read.column_names",
		"--fill-merged", "read.fill_merged",
		tabular.ErrMarkup.Error(), "is an HTML or XML document: for XML, set read.rows to the element of a row",
	).Replace(text)
	if strings.Contains(text, "after a data frame") {
		text += ", or repair the ID with the function id(…) under columns"
	}
	return text
}
