package csvimport

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// EventColumn maps a column to events of one type. TRUE and its usual synonyms yield an event. FALSE and an empty cell
// yield none. A number yields an event with that value.
//
// If Bool is set, 1 and 0 mean TRUE and FALSE. In a column that has only 1 and 0, a 0 also yields no event, unless
// Number is set.
type EventColumn struct {
	Type   string // the event type
	Column string // the column's name
	Bool   bool   `json:",omitempty"` // the cells are booleans
	Number bool   `json:",omitempty"` // the cells are numbers, so 0 yields an event with the value 0
}

// ParseEventColumn reads TYPE=COLUMN, TYPE=COLUMN:bool or TYPE=COLUMN:number.
func ParseEventColumn(s string) (EventColumn, error) {
	typ, column, ok := strings.Cut(s, "=")
	if !ok || typ == "" || column == "" {
		return EventColumn{}, fmt.Errorf("%q must have the form TYPE=COLUMN", s)
	}
	column, isBool := strings.CutSuffix(column, ":bool")
	column, isNumber := strings.CutSuffix(column, ":number")
	return EventColumn{Type: typ, Column: column, Bool: isBool, Number: isNumber}, nil
}

// valueColumn reads an EventColumn. It scans the column to detect the decimal mark and the meaning of 0.
type valueColumn struct {
	EventColumn

	markEvidence

	index int
	mark  cells.Mark

	ambiguous   string // the first number such as 1.200, whose point may separate thousands
	doubtsPoint bool   // the file may have decimal commas, so such a number has no default reading

	sawZero, sawOne, sawOther bool // whether 0, 1 and any other number were seen
	zeroIsFalse               bool // 0 yields no event
	hasZeroEvent              bool // 0 has yielded an event
}

// inspect examines a line's cell, and reports whether further lines can be skipped.
func (c *valueColumn) inspect(fields []string) bool {
	cell := tabular.Trim(fields[c.index])
	if _, isBool := cells.Bool(cell); c.Bool || isBool || cells.IsAbsent(cell) {
		return c.Bool
	}
	d, err := cells.ParseDecimal(cell, cells.MarkUnknown)
	if err != nil {
		c.sawOther = c.sawOther || isAmbiguous(err) && cell != "1.000"
		if isAmbiguous(err) && strings.Contains(cell, ".") {
			c.ambiguous = firstNonEmpty(c.ambiguous, cell)
		}
		return false
	}
	c.points = c.points || d.Mark == cells.Point && strings.Contains(cell, ".")
	c.commas = c.commas || d.Mark == cells.Comma
	switch v, err := d.Float(); {
	case err != nil:
	case v == 0:
		c.sawZero = true
	case v == 1:
		c.sawOne = true
	default:
		c.sawOther = true
	}
	return c.sawOther && (c.mark != cells.MarkUnknown || c.points && !c.commas)
}

// resolveFormat ends the scan. It chooses the decimal mark, and decides whether 0 yields an event. A column that shows no decimal
// mark follows the rest of the file. resolveFormat returns an error if that leaves a number such as 1.200 ambiguous.
func (c *valueColumn) resolveFormat(file markEvidence, hasSemicolons bool) error {
	shown := c.markEvidence
	if shown == (markEvidence{}) && !c.Bool {
		shown = file
		c.doubtsPoint = file.commas || hasSemicolons && !file.points
	}
	if c.mark == cells.MarkUnknown && shown.commas && !shown.points {
		c.mark = cells.Comma
	}
	c.sawOther = c.sawOther || c.mark == cells.Comma && c.ambiguous != "" // 1.000 is not 1.
	c.zeroIsFalse = c.Bool || c.sawZero && !c.sawOther && !c.Number
	if _, err := c.parseNumber(c.ambiguous); c.doubtsPoint && isAmbiguous(err) {
		return fmt.Errorf("%s: %w", c.Column, err)
	}
	return nil
}

// remark explains how the zeros of a column without an explicit type were read. It returns "" for other columns.
func (c *valueColumn) remark() string {
	if c.hasZeroEvent && !c.Number {
		return fmt.Sprintf("column %s has other numbers than 1 and 0, so 0 yields an event too, which conversion and count metrics count "+
			"(use a metric of the kind mean, or the filter value > 0)", c.Column)
	}
	if !c.zeroIsFalse || c.Bool {
		return ""
	}
	return fmt.Sprintf("column %s has only 1 and 0, so 0 yields no event (use %s=%s:number to import 0 as an event)", c.Column, c.Type, c.Column)
}

// read returns the event's value, and whether the line has the event. The value is nil for a boolean cell.
func (c *valueColumn) read(fields []string) (value *float64, happened bool, err error) {
	cell := tabular.Trim(fields[c.index])
	if cells.IsAbsent(cell) {
		return nil, false, nil
	}
	if cell == tabular.Uncalculated {
		return nil, false, fmt.Errorf("%s %w", c.Column, cells.ErrUncalculated)
	}
	if yes, ok := cells.Bool(cell); ok {
		return nil, yes, nil
	}
	v, err := c.parseNumber(cell)
	switch {
	case err == nil && c.zeroIsFalse && v == 0:
		return nil, false, nil
	case err == nil && c.Bool && v == 1:
		return nil, true, nil
	case c.Bool:
		return nil, false, fmt.Errorf("%s must be TRUE or FALSE, 1 or 0", c.Column)
	}
	if isAmbiguous(err) {
		return nil, false, fmt.Errorf("%s: %w", c.Column, err)
	}
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return nil, false, fmt.Errorf("%s must be a number, TRUE or FALSE", c.Column)
	}
	c.hasZeroEvent = c.hasZeroEvent || v == 0
	return &v, true, nil
}

// parseNumber parses a cell with a decimal point, unless the column may use decimal commas.
func (c *valueColumn) parseNumber(cell string) (float64, error) {
	if c.mark == cells.Point || c.mark == cells.MarkUnknown && !c.commas && !c.doubtsPoint {
		if v, err := strconv.ParseFloat(cell, 64); err == nil {
			return v, nil
		}
	}
	d, err := cells.ParseDecimal(cell, c.mark)
	if err != nil {
		return 0, err
	}
	return d.Float()
}

// normalize rewrites a number whose value depends on the decimal commas of other lines.
func (c *valueColumn) normalize(fields []string) {
	cell := tabular.Trim(fields[c.index])
	if _, err := cells.ParseDecimal(cell, cells.MarkUnknown); c.mark != cells.Comma || !isAmbiguous(err) {
		return
	}
	if d, err := cells.ParseDecimal(cell, c.mark); err == nil {
		fields[c.index] = cells.Disambiguate(d.String())
	}
}
