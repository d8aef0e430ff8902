package web

import (
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// Over returns the frame with other page data, for a template that belongs to another page.
func (f frame) Over(data any) frame {
	f.Data = data
	return f
}

// NameUnits is display.NameUnits for the page's unit type.
func (f frame) NameUnits(text string) string { return display.NameUnits(text, f.unitType) }

// Unit returns the page's unit type, such as "user".
func (f frame) Unit() string { return f.NameUnits("unit") }

// Units returns the plural of the page's unit type.
func (f frame) Units() string { return f.NameUnits("units") }

// ForUnitType returns the frame for a part of the page that has its own unit type.
func (f frame) ForUnitType(unitType string) frame {
	f.unitType = unitType
	return f
}

// timestamp is a time in a display format and in a machine-readable format.
type timestamp struct{ Text, Machine string }

// At formats a date and time in the viewer's time zone.
func (f frame) At(t time.Time) timestamp {
	t = t.In(f.zone)
	return timestamp{t.Format(display.DayLayout + ", 15:04"), t.Format(time.RFC3339)}
}

// Exactly is like At, with seconds.
func (f frame) Exactly(t time.Time) timestamp {
	t = t.In(f.zone)
	return timestamp{t.Format(display.DayLayout + ", 15:04:05"), t.Format(time.RFC3339)}
}

// Clock is like At, without the date.
func (f frame) Clock(t time.Time) timestamp {
	t = t.In(f.zone)
	return timestamp{t.Format("15:04"), t.Format(time.RFC3339)}
}

// Day is like At, without the time of day.
func (f frame) Day(t time.Time) timestamp {
	t = t.In(f.zone)
	return timestamp{t.Format(display.DayLayout), t.Format(time.DateOnly)}
}

// Lately formats t as a time of day if t is today, and as a date otherwise.
func (f frame) Lately(t time.Time) timestamp {
	if f.Day(t) == f.Day(f.Now) {
		return f.Clock(t)
	}
	return f.Day(t)
}

// State returns the label for an experiment's state, taking its schedule into account.
func (f frame) State(e client.Experiment) display.Label {
	switch active := e.State == experiment.StateRunning && !e.SwitchedOff; {
	case active && e.End != nil && !f.Now.Before(*e.End):
		return display.Label{Class: "paused", Sign: "◷", Text: "ended"}
	case active && e.Start != nil && f.Now.Before(*e.Start):
		return display.Label{Class: "draft", Sign: "◷", Text: "scheduled"}
	}
	return display.StateOf(e.State, e.SwitchedOff)
}

// Since formats the time that has passed since t.
func (f frame) Since(t time.Time) string { return words.CoarseDuration(f.Now.Sub(t)) }

// DifferenceParam is the query parameter that, with the value "absolute", replaces lifts with differences.
const DifferenceParam = "difference"

// WantsDifferences reports whether the URL asks for absolute differences instead of lifts.
func (v *Visit) WantsDifferences() bool {
	return v.Request.URL.Query().Get(DifferenceParam) == "absolute"
}

// WantsDifferences is Visit.WantsDifferences for templates.
func (f frame) WantsDifferences() bool { return f.visit.WantsDifferences() }

func (f frame) formatTime(t time.Time) string { return f.At(t).Text }

// DescribeRange says which units and events a date range selects, in the viewer's time zone.
func (f frame) DescribeRange(r content.DateRange, units string) string {
	return r.Describe(units, f.formatTime)
}

// DescribePeriod describes a period under a kill switch, in the viewer's time zone.
func (f frame) DescribePeriod(p experiment.KillSwitchPeriod) string {
	return display.Sentence(p.Describe(f.formatTime))
}
