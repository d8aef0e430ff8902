package shopmodel

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Scope has the settings of a report, and the state of its run.
type Scope struct {
	Now       time.Time // Later facts have not happened yet.
	Stop      time.Time // zero while the run continues
	AfterStop time.Duration
	Tolerance time.Duration
	From, To  time.Time // the date range; either can be zero

	HistorySince time.Time // The automatic adjustment ignores earlier events.
}

// Unit is an exposed user, as one report sees the user.
type Unit struct {
	Treatment string
	ExposedAt time.Time
	Events    []Event // up to the cut-off, oldest first; each order is one purchase, net of its refunds
	Earlier   []Event // like Events, but with the exposure as the cut-off, and only for the ID of that exposure
	History   []Event // like Earlier, but the cut-off precedes the exposure by the tolerance, and by at least a day

	HasLateHistory bool // An order of the history is known only in a state that a treatment may have caused.

	Stratum        int
	Attributes     Properties // kept with the assignment
	IsReturning    bool
	OtherTreatment string // the earliest treatment in the second experiment
}

// includes reports whether a time is within the report's cut-off. A live report has no cut-off.
func (s Scope) includes(at time.Time) bool {
	isAfterStop := !s.Stop.IsZero() && at.After(s.Stop.Add(s.AfterStop))
	isAfterRange := !s.To.IsZero() && !at.Before(s.To)
	return !isAfterStop && !isAfterRange
}

func (s Scope) hasHappened(at time.Time) bool { return !at.After(s.Now) }

// selects reports whether a unit with this first exposure is in the report.
func (s Scope) selects(exposedAt time.Time) bool {
	isAfterStop := !s.Stop.IsZero() && exposedAt.After(s.Stop)
	return !isAfterStop && !exposedAt.Before(s.From) && s.includes(exposedAt)
}

// hasClosed reports whether a window with this end has closed. A window can end together with the date range. Live results wait for the next
// full hour.
func (s Scope) hasClosed(end time.Time) bool {
	return (s.includes(end) || end.Equal(s.To) && s.includes(end.Add(-time.Nanosecond))) && !end.After(s.Now.Truncate(time.Hour))
}

// Units returns the units that a report counts.
func (s Story) Units(scope Scope) []Unit {
	people := s.identify(scope)
	var units []Unit
	for person, exposures := range groupExposures(s.Exposures, scope, people) {
		first := findFirst(exposures)
		sawTwoTreatments := slices.ContainsFunc(exposures, func(e Exposure) bool {
			return e.Treatment != first.Treatment && (scope.Stop.IsZero() || !e.At.After(scope.Stop))
		})
		if scope.selects(first.At) && !sawTwoTreatments {
			units = append(units, s.describeUnit(person, first, exposures, scope, people))
		}
	}
	return units
}

func (s Story) describeUnit(person string, first Exposure, exposures []Exposure, scope Scope, people identities) Unit {
	listOwnEvents := func(until Scope) []Event {
		return slices.DeleteFunc(s.listEvents(person, until, people), func(e Event) bool {
			return !slices.ContainsFunc(exposures, func(x Exposure) bool { return x.User == e.User && x.At.Equal(first.At) })
		})
	}
	u := Unit{
		Treatment: first.Treatment, ExposedAt: first.At, Stratum: first.Stratum, Events: s.listEvents(person, scope, people),
		Earlier:     listOwnEvents(Scope{Now: scope.Now, Stop: first.At}),
		History:     listOwnEvents(Scope{Now: scope.Now, To: first.At.Add(-max(scope.Tolerance, day))}),
		IsReturning: s.wasActiveBefore(first.User, first.At.Add(-day)),
	}
	u.HasLateHistory = slices.ContainsFunc(s.Orders, func(o Order) bool { return o.isKnownLate(first, scope) })
	if _, isErased := people.erasedAt[person]; !isErased {
		u.Attributes = first.Attributes
	}
	if others := groupExposures(s.OtherExposures, scope, people)[person]; len(others) > 0 {
		u.OtherTreatment = findFirst(others).Treatment
	}
	return u
}

// wasActiveBefore reports whether an ID has an event or an order before a time. A cancelled order counts too. The model assumes that
// orders keep their buyer and their time of placing.
func (s Story) wasActiveBefore(id string, at time.Time) bool {
	return slices.ContainsFunc(s.Events, func(e Event) bool { return e.User == id && e.At.Before(at) }) ||
		slices.ContainsFunc(s.Orders, func(o Order) bool {
			return slices.ContainsFunc(o.Versions, func(v Version) bool { return v.Buyer == id && v.PlacedAt.Before(at) })
		})
}

func findFirst(exposures []Exposure) Exposure {
	return slices.MinFunc(exposures, func(a, b Exposure) int { return a.At.Compare(b.At) })
}

// listEvents returns a person's events and orders up to the cut-off, oldest first.
func (s Story) listEvents(person string, scope Scope, people identities) (events []Event) {
	for _, e := range s.Events {
		if scope.hasHappened(e.At) && scope.includes(e.At) && people.at(e.User, e.At) == person {
			events = append(events, e)
		}
	}
	for _, o := range s.Orders {
		if version, buyer := o.versionAtCutOff(scope, people); buyer == person {
			events = append(events, o.resolve(version, scope)...)
		}
	}
	slices.SortStableFunc(events, func(a, b Event) int { return a.At.Compare(b.At) })
	return events
}

func groupExposures(exposures []Exposure, scope Scope, people identities) map[string][]Exposure {
	byPerson := map[string][]Exposure{}
	for _, e := range exposures {
		if scope.hasHappened(e.At) {
			person := people.at(e.User, e.At)
			byPerson[person] = append(byPerson[person], e)
		}
	}
	return byPerson
}

// Segment returns the unit's group in one dimension of a breakdown. For a name, that is the kept attribute, or else the last value of the
// property before the exposure, or else the first value after the exposure. The result is empty for a unit without a value.
func (u Unit) Segment(dimension string) string {
	switch attribute, isKept := u.Attributes[dimension]; {
	case dimension == "unit:returning" && u.IsReturning:
		return "returning"
	case dimension == "unit:returning":
		return "new"
	case strings.HasPrefix(dimension, "experiment:"):
		return u.OtherTreatment
	case isKept && attribute != "":
		return fmt.Sprint(attribute)
	}
	segment := ""
	for _, e := range u.Events {
		if value, has := e.Properties[dimension]; has && value != "" && (segment == "" || e.At.Before(u.ExposedAt)) {
			segment = fmt.Sprint(value)
		}
	}
	return segment
}

// identities maps IDs to people. A person is named by the account's ID.
type identities struct {
	accounts map[string]string    // by anonymous ID
	erasedAt map[string]time.Time // by person
}

// identify applies all merges and erasures until now, also those after the cut-off.
func (s Story) identify(scope Scope) identities {
	people := identities{map[string]string{}, map[string]time.Time{}}
	for _, in := range s.SignIns {
		if scope.hasHappened(in.At) {
			people.accounts[in.Anonymous] = in.Account
		}
	}
	for _, e := range s.Erasures {
		people.erasedAt[people.at(e.User, e.At)] = e.At
	}
	return people
}

// at returns the person to whom data with this ID belongs, if the shop wrote the data at the given time. After an erasure, the
// ID belongs to a new person.
func (p identities) at(id string, at time.Time) string {
	if account, isMerged := p.accounts[id]; isMerged {
		id = account
	}
	if p.isErased(id, at) {
		return id + " after the erasure"
	}
	return id
}

func (p identities) isErased(person string, at time.Time) bool {
	erasedAt, has := p.erasedAt[person]
	return has && at.After(erasedAt)
}
