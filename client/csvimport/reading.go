package csvimport

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client/csvimport/internal/repeatedhour"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Reading specifies how to interpret ambiguous cells. With the zero value, formats are detected from the data, and the
// import of an ambiguous file fails before it sends anything.
type Reading struct {
	TimeZone     string `json:",omitempty"` // for times without an offset: UTC, Europe/Berlin, +01:00 and so on
	DateOrder    string `json:",omitempty"` // dmy, mdy or ymd, for dates such as 03/04/2026
	DecimalMark  string `json:",omitempty"` // point or comma, for numbers such as 1,234
	WholeAmounts string `json:",omitempty"` // minor or major: the unit of an amount such as 20
	ExactIDs     bool   `json:",omitempty"` // keep IDs verbatim, even with spaces or if they look like mangled numbers
}

func (r Reading) validate() error {
	for _, f := range []struct{ name, value, known string }{
		{"date order", r.DateOrder, " dmy mdy ymd "},
		{"decimal mark", r.DecimalMark, " point comma "},
		{"whole amounts", r.WholeAmounts, " minor major "},
	} {
		if !strings.Contains(f.known, " "+f.value+" ") && f.value != "" {
			return fmt.Errorf("invalid %s %q: must be one of %s", f.name, f.value, strings.Join(strings.Fields(f.known), ", "))
		}
	}
	_, err := r.zone()
	return err
}

// zone returns the configured time zone, or nil if there is none.
func (r Reading) zone() (*time.Location, error) {
	zone, err := cells.Zone(r.TimeZone)
	if err != nil {
		return nil, fmt.Errorf("time zone: %w", err)
	}
	return zone, nil
}

// mark returns the configured decimal mark.
func (r Reading) mark() cells.Mark {
	switch r.DecimalMark {
	case "point":
		return cells.Point
	case "comma":
		return cells.Comma
	}
	return cells.MarkUnknown
}

// unitColumn reads unit IDs.
type unitColumn struct {
	Reading

	unitType, name string
	index          int
	trimmed        int64  // the number of IDs whose surrounding spaces were removed
	warning        string // about the first ID that looks like a placeholder, which many users would share
}

func newUnitColumn(t *tabular.Table, unitType, name string, r Reading) (*unitColumn, error) {
	index, err := t.Column(name)
	return &unitColumn{Reading: r, unitType: unitType, name: name, index: index}, err
}

// unitID returns the line's validated unit ID. Unless ExactIDs is set, it normalizes the ID and counts the IDs that changed.
func (c *unitColumn) unitID(fields []string) (string, error) {
	cell := fields[c.index]
	if c.ExactIDs {
		return cell, c.validateID(cell)
	}
	id, err := cells.ID(cell)
	if err != nil {
		return "", fmt.Errorf("%s: %w", c.name, err)
	}
	if err := c.validateID(id); err != nil {
		return "", err
	}
	if id != cell {
		c.trimmed++
	}
	return id, nil
}

func (c *unitColumn) remarks() []string {
	var notes []string
	if c.trimmed > 0 {
		notes = append(notes, "removed the spaces around "+pluralize(c.trimmed, "ID")+" in column "+c.name)
	}
	if c.warning != "" {
		notes = append(notes, "all rows with the same ID in column "+c.name+" count as one unit, but "+c.warning)
	}
	return notes
}

// validateID applies the service's validation to an ID. The service cannot do this reliably, because JSON encoding
// replaces invalid UTF-8. validateID also sets c.warning for the first ID that looks like a placeholder.
func (c *unitColumn) validateID(id string) error {
	u, err := experiment.AdmitUnit(c.unitType, id)
	if c.warning == "" {
		c.warning = u.Doubt()
	}
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return fmt.Errorf("%s %s", e.Field, e.Reason)
	}
	return err
}

// timeColumn reads a column of times. Unambiguous cells determine the date order for the ambiguous cells.
type timeColumn struct {
	name  string
	index int // -1 if there is no time column
	clock cells.Clock

	sawUnambiguous bool        // at least one time was unambiguous
	ambiguous      string      // the first ambiguous time
	order          cells.Order // the date order that the cells imply
	conflicts      bool        // the cells imply different date orders
	unixEvidence   int         // the sum of cells.WeighUnix

	sawDate, sawTimeOfDay bool // a cell that was read had only a date, or had a time of day
}

func newTimeColumn(t *tabular.Table, name string, r Reading) (*timeColumn, error) {
	c := &timeColumn{name: name, index: -1}
	if name == "" {
		return c, nil
	}
	zone, err := r.zone()
	if err != nil {
		return nil, err
	}
	c.clock = cells.Clock{Zone: zone, Order: cells.Order(r.DateOrder), Workbook: t.Workbook, Date1904: t.Date1904}
	c.index, err = t.Column(name)
	return c, err
}

// inspect examines a line's time, and reports whether further lines can be skipped.
func (c *timeColumn) inspect(fields []string) bool {
	if c.index < 0 {
		return true
	}
	cell := tabular.Trim(fields[c.index])
	_, err := c.clock.Parse(cell)
	if _, ambiguous := errors.AsType[*cells.DoubtError](err); ambiguous && c.ambiguous == "" {
		c.ambiguous = cell
	}
	c.sawUnambiguous, c.unixEvidence = c.sawUnambiguous || err == nil, c.unixEvidence+cells.WeighUnix(cell)
	if order := cells.OrderShown(cell); order != "" {
		c.conflicts = c.conflicts || c.order != "" && c.order != order
		c.order = order
	}
	return c.sawUnambiguous && c.ambiguous == "" && c.order == ""
}

// resolveFormat chooses the date order. It returns an error if all cells remain ambiguous. Otherwise, ambiguous cells
// only cause their lines to be rejected.
func (c *timeColumn) resolveFormat() error {
	if c.clock.Unix = c.unixEvidence > 0; c.clock.Order == "" && !c.conflicts {
		c.clock.Order = c.order
	}
	if c.ambiguous == "" || c.sawUnambiguous {
		return nil
	}
	if _, err := c.clock.Parse(c.ambiguous); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}

// read returns the line's time, or fallback if there is no time column.
func (c *timeColumn) read(fields []string, fallback time.Time) (time.Time, error) {
	if c.index < 0 {
		return fallback, nil
	}
	t, err := c.clock.Parse(tabular.Trim(fields[c.index]))
	if _, ambiguous := errors.AsType[*cells.DoubtError](err); ambiguous {
		return t, fmt.Errorf("%s: %w", c.name, err)
	}
	if errors.Is(err, cells.ErrNotTime) {
		err = fmt.Errorf("%s %w", c.name, err)
	}
	if err == nil && !c.sawTimeOfDay {
		hour, minute, second := t.In(cmp.Or(c.clock.Zone, t.Location())).Clock()
		c.sawTimeOfDay = hour+minute+second > 0 || strings.Contains(fields[c.index], ":")
		c.sawDate = true
	}
	return t, err
}

// listRemarks returns a note with the given consequence if the column has only dates.
func (c *timeColumn) listRemarks(consequence string) []string {
	if !c.sawDate || c.sawTimeOfDay {
		return nil
	}
	return []string{"column " + c.name + " has no time of day, so " + consequence + ": export the full time if you can"}
}

// listRepeatedTimes returns the readings of a line's local time that occur twice in the time zone. During the scan, the date
// order can still be unknown, so a cell can have several readings.
func (c *timeColumn) listRepeatedTimes(fields []string) (times []time.Time) {
	if c.index < 0 {
		return nil
	}
	clock := c.clock
	for _, clock.Order = range []cells.Order{c.clock.Order, cells.DayFirst, cells.MonthFirst} {
		t, err := clock.Parse(tabular.Trim(fields[c.index]))
		if err == nil && c.isRepeated(t) {
			times = append(times, t)
		}
		if clock.Order == c.clock.Order && !isAmbiguous(err) {
			break
		}
	}
	return times
}

// isRepeated reports whether t was read from a local time that occurs twice.
func (c *timeColumn) isRepeated(t time.Time) bool {
	_, found := repeatedhour.Find(t)
	return found && t.Location() == c.clock.Zone
}

// normalize rewrites a line's time as RFC 3339, so that its meaning does not depend on the file. A local time that occurs twice
// gets no offset, because the offset would be a guess.
func (c *timeColumn) normalize(fields []string) {
	if c.index < 0 {
		return
	}
	if _, err := time.Parse(time.RFC3339Nano, fields[c.index]); err == nil {
		return
	}
	if t, err := c.clock.Parse(tabular.Trim(fields[c.index])); err == nil && c.isRepeated(t) {
		fields[c.index] = t.Format("2006-01-02 15:04:05.999999999")
	} else if err == nil {
		fields[c.index] = t.Format(time.RFC3339Nano)
	}
}
