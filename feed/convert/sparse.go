package convert

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"cel.dev/cel-go/cel"

	"github.com/xpd-platform/xpd/tabular"
)

// missingColumnError reports that a file lacks a column that is not optional.
type missingColumnError struct{ error }

func isMissingColumn(err error) bool {
	_, missing := errors.AsType[missingColumnError](err)
	return missing
}

// containsColumn reports whether one of the names matches a column, by the rule that applies to a file's header.
func containsColumn(names []string, column string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := (&tabular.Table{Header: []string{name}}).Column(column)
		return err == nil
	})
}

func (c *Converter) isOptional(column string) bool {
	return containsColumn(c.feed.Read.Optional, column)
}

// listRequired returns the source columns that the feed reads and that read.optional does not list.
func (c *Converter) listRequired() []string {
	return slices.DeleteFunc(c.sourceColumns(), c.isOptional)
}

// warnOfUnusedOptional returns a warning for each entry of read.optional that has no effect, such as a misspelled name.
func (c *Converter) warnOfUnusedOptional() (remarks []string) {
	for _, name := range c.feed.Read.Optional {
		if !containsColumn(c.sourceColumns(), name) {
			remarks = append(remarks, fmt.Sprintf("read.optional lists %q, but the feed reads no such column: correct the name or remove it", name))
		}
	}
	return remarks
}

// searchColumns returns the required columns that at least one row of the pages has. Whether a JSON or
// XML column exists must not depend on which rows come first, or on which rows share a page.
func (c *Converter) searchColumns(pages []*io.SectionReader) (found []string) {
	missing := c.listRequired()
	for _, page := range pages {
		t, err := c.openPage(page, nil)
		if err != nil {
			continue // reading the page reports the error
		}
		more, _ := t.SearchColumns(missing) // after an error, the columns stay missing
		_ = t.Close()
		found = append(found, more...)
		if missing = slices.DeleteFunc(missing, func(name string) bool { return slices.Contains(more, name) }); len(missing) == 0 {
			break
		}
	}
	return found
}

// clearRequiredMarks clears the entries of required columns in omitted, which flags the columns that a row lacks. A required
// column that a row lacks counts as an empty cell.
func clearRequiredMarks(omitted []bool, requiredIndexes []int) []bool {
	for _, index := range requiredIndexes {
		if index < len(omitted) {
			omitted[index] = false
		}
	}
	return omitted
}

func findColumnIndexes(t *tabular.Table, columns []string) (indexes []int) {
	for _, name := range columns {
		if index, err := t.Column(name); err == nil {
			indexes = append(indexes, index)
		}
	}
	return indexes
}

// ListPresent returns the names and cells of a line, without the optional columns that the line omits.
func (l Line) ListPresent() (names, cells []string) {
	if len(l.Omitted) == 0 || len(l.Cells) == 0 {
		return l.Shape.Names, l.Cells
	}
	for i, name := range l.Shape.Names {
		if !l.omits(i) {
			names, cells = append(names, name), append(cells, l.Cells[i])
		}
	}
	return names, cells
}

func (l Line) omits(index int) bool { return index < len(l.Omitted) && l.Omitted[index] }

// trackInputs returns a variant of resolveSlot that appends to inputs the slots (the named values of a line) which a formula reads.
func (c *Converter) trackInputs(inputs *[]int) func(name string) (int, *cel.Type) {
	return func(name string) (int, *cel.Type) {
		slot, kind := c.resolveSlot(name)
		*inputs = append(*inputs, slot)
		return slot, kind
	}
}

// listOmittedSlots reports for each slot (a named value of the line) whether it is an optional column that the line
// lacks, or a formula that reads such a column.
func (c *cursor) listOmittedSlots(l Line) []bool {
	omitted := make([]bool, len(c.slots))
	for i, s := range c.slots {
		if s.formula != nil { // A formula's inputs have lower indexes, so their entries are already set.
			omitted[i] = slices.ContainsFunc(s.inputs, func(input int) bool { return omitted[input] })
		} else if s.optional {
			omitted[i] = c.indexes[i] < 0 || l.omits(c.indexes[i])
		}
	}
	return omitted
}

// markOmitted prevents the row that was just added to part from deleting the stored values of optional columns that its line l
// lacks. For a table it appends to part.Omitted, and for attributes it removes those columns from the row.
func (c *cursor) markOmitted(part *Part, l Line) {
	if len(c.feed.Read.Optional) == 0 || !c.feed.To.Overwrites() {
		return
	}
	slots, fields := c.listOmittedSlots(l), make([]bool, len(c.targetSlots))
	for i, slot := range c.targetSlots {
		fields[i] = slots[slot] && c.fields[i] == ""
	}
	if c.feed.To.Table != nil {
		part.Omitted = append(part.Omitted, fields)
		return
	}
	for i, column := range c.feed.To.Attributes.Values {
		if fields[i] {
			delete(part.Attributes[len(part.Attributes)-1].Values, column.Name)
		}
	}
}
