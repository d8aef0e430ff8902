package csvimport

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Reading decides what cells may leave open. The zero value decides nothing: an import
// whose file has two readings then ends before it has sent anything.
type Reading struct {
	TimeZone     string `json:",omitempty"` // of times without an offset, such as UTC, Europe/Berlin or +01:00
	DateOrder    string `json:",omitempty"` // dmy, mdy or ymd: that of 03/04/2026
	DecimalMark  string `json:",omitempty"` // point or comma: that of 1,234
	WholeAmounts string `json:",omitempty"` // minor or major: the units of 20 beside 19.99
	ExactIDs     bool   `json:",omitempty"` // take ids as they are, with blanks and what looks like a spoilt number
}

func (r Reading) validate() error {
	for _, f := range []struct{ name, value, known string }{
		{"date order", r.DateOrder, " dmy mdy ymd "},
		{"decimal mark", r.DecimalMark, " point comma "},
		{"whole amounts", r.WholeAmounts, " minor major "},
	} {
		if !strings.Contains(f.known, " "+f.value+" ") && f.value != "" {
			return fmt.Errorf("%s: %q is none of%s", f.name, f.value, strings.TrimRight(f.known, " "))
		}
	}
	_, err := r.zone()
	return err
}

// zone returns nil if none is given.
func (r Reading) zone() (*time.Location, error) {
	zone, err := cells.Zone(r.TimeZone)
	if err != nil {
		return nil, fmt.Errorf("time zone: %w", err)
	}
	return zone, nil
}

func (r Reading) mark() cells.Mark {
	switch r.DecimalMark {
	case "point":
		return cells.Point
	case "comma":
		return cells.Comma
	}
	return cells.MarkUnknown
}

// unitColumn reads the ids of units.
type unitColumn struct {
	Reading

	unitType, name string
	place          int
	trimmed        int64
	doubt          string // about the first id that many may share
}

func newUnitColumn(t *tabular.Table, unitType, name string, r Reading) (*unitColumn, error) {
	place, err := t.Column(name)
	return &unitColumn{Reading: r, unitType: unitType, name: name, place: place}, err
}

func (c *unitColumn) unitID(fields []string) (string, error) {
	cell := fields[c.place]
	if c.ExactIDs {
		return cell, c.check(cell)
	}
	id, err := cells.ID(cell)
	if err != nil {
		return "", fmt.Errorf("%s: %w", c.name, err)
	}
	if err := c.check(id); err != nil {
		return "", err
	}
	if id != cell {
		c.trimmed++
	}
	return id, nil
}

func (c *unitColumn) remarks() []string {
	var all []string
	if c.trimmed > 0 {
		all = append(all, counted(c.trimmed, "id")+" in "+c.name+" had blanks around, which are left out")
	}
	if c.doubt != "" {
		all = append(all, "all rows with one id in "+c.name+" count as one unit, but "+c.doubt)
	}
	return all
}

// isTotal reports whether a row sums up those above it.
func (c *unitColumn) isTotal(fields []string) bool {
	unit := tabular.Trim(fields[c.place])
	return cells.IsTotal(unit) || unit == "" && slices.ContainsFunc(fields, cells.IsTotal)
}

// check judges an id as the service will, from which JSON would hide bytes that are no UTF-8.
func (c *unitColumn) check(id string) error {
	u, err := experiment.AdmitUnit(c.unitType, id)
	if c.doubt == "" {
		c.doubt = u.Doubt()
	}
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return fmt.Errorf("%s %s", e.Field, e.Reason)
	}
	return err
}

// timeColumn reads the times of a column, whose other cells may say what one leaves open.
type timeColumn struct {
	name  string
	place int // -1: there is none
	clock cells.Clock

	sure      bool   // a time was without doubt
	doubtful  string // the first that was not
	order     cells.Order
	conflicts bool // about the order
}

func newTimeColumn(t *tabular.Table, name string, r Reading) (*timeColumn, error) {
	c := &timeColumn{name: name, place: -1}
	if name == "" {
		return c, nil
	}
	zone, err := r.zone()
	if err != nil {
		return nil, err
	}
	c.clock = cells.Clock{Zone: zone, Order: cells.Order(r.DateOrder), Workbook: t.Workbook, Date1904: t.Date1904}
	c.place, err = t.Column(name)
	return c, err
}

// look surveys a row, and reports whether it has seen enough.
func (c *timeColumn) look(fields []string) bool {
	if c.place < 0 {
		return true
	}
	cell := tabular.Trim(fields[c.place])
	_, err := c.clock.Parse(cell)
	if _, doubt := errors.AsType[*cells.DoubtError](err); doubt && c.doubtful == "" {
		c.doubtful = cell
	}
	c.sure = c.sure || err == nil
	if order := cells.OrderShown(cell); order != "" {
		c.conflicts = c.conflicts || c.order != "" && c.order != order
		c.order = order
	}
	return c.sure && c.doubtful == "" && c.order == ""
}

// settle returns an error if no cell is without doubt. Single ones are left out.
func (c *timeColumn) settle() error {
	if c.clock.Order == "" && !c.conflicts {
		c.clock.Order = c.order
	}
	if c.doubtful == "" || c.sure {
		return nil
	}
	if _, err := c.clock.Parse(c.doubtful); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}

// read returns the time in a row, or what is given if there is no column.
func (c *timeColumn) read(fields []string, given time.Time) (time.Time, error) {
	if c.place < 0 {
		return given, nil
	}
	t, err := c.clock.Parse(tabular.Trim(fields[c.place]))
	if _, doubt := errors.AsType[*cells.DoubtError](err); doubt {
		return t, fmt.Errorf("%s: %w", c.name, err)
	}
	if errors.Is(err, cells.ErrNotTime) {
		err = fmt.Errorf("%s %w", c.name, err)
	}
	return t, err
}

// restate writes a time so that it reads the same in any other file.
func (c *timeColumn) restate(fields []string) {
	if c.place < 0 {
		return
	}
	if _, err := time.Parse(time.RFC3339Nano, fields[c.place]); err == nil {
		return
	}
	if t, err := c.clock.Parse(tabular.Trim(fields[c.place])); err == nil {
		fields[c.place] = t.Format(time.RFC3339Nano)
	}
}
