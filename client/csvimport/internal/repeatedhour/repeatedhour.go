// Package repeatedhour finds the versions of an order whose sequence is unknown, because their local times occur twice at the
// end of daylight saving time.
package repeatedhour

import (
	"strings"
	"time"
)

// Find reports whether the wall-clock time of t occurs twice in t's location, and returns the Unix time at which the clocks go back.
func Find(t time.Time) (change int64, found bool) {
	start, end := t.ZoneBounds()
	for _, bound := range []time.Time{start, end} {
		if bound.IsZero() {
			continue
		}
		_, before := bound.Add(-time.Second).Zone()
		_, after := bound.Zone()
		if shift := time.Duration(before-after) * time.Second; !t.Before(bound.Add(-shift)) && t.Before(bound.Add(shift)) {
			return bound.Unix(), true
		}
	}
	return 0, false
}

// Version is a row that states an order.
type Version struct {
	Order    string
	At       time.Time // the time of change, in the zone in which a local time was read
	IsChange bool      // At comes from the column of changes, and is not just the time of placing
	Content  string    // equal for versions whose sequence does not matter
}

// Versions collects the versions that fall into a repeated hour. The zero value is ready to use.
type Versions struct{ groups map[key]*group }

type key struct {
	order  string
	change int64
}

// group summarizes the versions of one order in one repeated hour.
type group struct {
	first                                  Version
	hasChange, timesDiffer, contentsDiffer bool
}

// Add records v if its time occurs twice.
func (s *Versions) Add(v Version) {
	change, found := Find(v.At)
	if !found {
		return
	}
	if s.groups == nil {
		s.groups = map[key]*group{}
	}
	v.Order = strings.Clone(v.Order)
	g := s.groups[key{v.Order, change}]
	if g == nil {
		g = &group{first: v}
		s.groups[key{v.Order, change}] = g
	}
	g.hasChange = g.hasChange || v.IsChange
	g.timesDiffer = g.timesDiffer || !v.At.Equal(g.first.At)
	g.contentsDiffer = g.contentsDiffer || v.Content != g.first.Content
}

// IsUnordered reports whether an order has different versions in the repeated hour of at, either of which may be the last.
func (s *Versions) IsUnordered(order string, at time.Time) bool {
	if len(s.groups) == 0 {
		return false
	}
	change, found := Find(at)
	g := s.groups[key{order, change}]
	return found && g != nil && g.hasChange && g.timesDiffer && g.contentsDiffer
}
