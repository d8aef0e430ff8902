package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

// Names of the checks.
const (
	checkVersion    = "edits are in force"
	checkSticky     = "treatments are for ever"
	checkReason     = "reasons fit the rules"
	checkLayer      = "one experiment of a layer"
	checkSlots      = "slots are for ever"
	checkEnrolled   = "who may be enrolled"
	checkStored     = "what was told is stored"
	checkExposure   = "exposures"
	checkEvents     = "events"
	checkStatistics = "shares and independence"
	checkReport     = "reports"
	checkValues     = "values"
)

// Answer checks one response. Callers must pass responses in the order in which they finished, and only after reporting
// every edit that had finished by then.
func (j *Judge) Answer(q Question, got client.Answer) {
	taken := map[string]observation{} // by layer
	first := map[string]bool{}
	j.recordSDKState(q)
	for _, t := range got.Treatments {
		s := j.histories[t.Experiment]
		if s == nil || t.Reason == "unknown_experiment" && s.mayBeUnknownTo(q) {
			continue // the experiment is not part of the simulation, or was only just created
		}
		seen := observation{q.Began, q.Ended, t}
		e := s.byVersion[t.Version]
		if e == nil {
			j.addViolation(checkVersion, nil, "nobody made this version", seen)
			continue
		}
		u := j.resolveUnit(q, j.layers[e.Layer].unitType, seen)
		if u == nil {
			continue
		}
		if !u.hasRequested {
			first[j.layers[e.Layer].unitType] = true
		}
		j.checkVersionCurrent(q, u, e, seen)
		j.checkTreatment(q, u, e, seen)
		if string(t.Reason) != "assigned" {
			continue
		}
		j.Checked[checkLayer]++
		if other, both := taken[e.Layer]; both {
			j.addViolation(checkLayer, u, "it is in two experiments of "+e.Layer, other, seen)
		}
		taken[e.Layer] = seen
	}
	for unitType := range first {
		u := j.units[*q.unit(unitType)]
		u.hasRequested = true
		if q.All {
			j.recordTrafficDraws(q, u, got.Treatments)
		}
	}
	j.checkMergedValues(q, got)
}

// Unanswered records a request that got no response. The request may still have enrolled its units.
func (j *Judge) Unanswered(q Question) {
	for _, unitType := range []string{world.User, world.Device} {
		if id := q.unit(unitType); id != nil {
			j.recordRequest(q, *id)
		}
	}
}

// resolveUnit returns the request's unit of the given type. If the request has no such unit, resolveUnit checks that
// the response says so, and returns nil.
func (j *Judge) resolveUnit(q Question, unitType string, seen observation) *unit {
	id := q.unit(unitType)
	if id == nil {
		if seen.t.Reason != "wrong_unit_type" {
			j.addViolation(checkReason, nil, "no "+unitType+" was named", seen)
		}
		return nil
	}
	return j.recordRequest(q, *id)
}

// recordRequest records that the unit id was sent with the attributes of q, and returns the unit.
func (j *Judge) recordRequest(q Question, id client.Unit) *unit {
	u := j.unitOf(id, q.Person.Family)
	u.local = u.local || q.Shop != nil
	if !slices.Contains(u.sentAttributes, q.Attributes) {
		u.sentAttributes = append(u.sentAttributes, q.Attributes)
	}
	return u
}

// checkVersionCurrent checks that the experiment version in a response could have been in effect during the request.
func (j *Judge) checkVersionCurrent(q Question, u *unit, e *version, s observation) {
	j.Checked[checkVersion]++
	if j.usedOutdatedVersion(q, e, s) {
		j.addViolation(checkLease, u, "an edit that redraws it was made before", s)
	}
	if late := e.staleness(q.freshAsOf()); late > 0 {
		if j.Latest = max(j.Latest, late); late > maxLag {
			j.addViolation(checkVersion, u, fmt.Sprintf("version %d had replaced it %s before", e.next.Version, late), s)
		}
	}
	if s.ended.Add(maxSkew).Before(e.sentAt) {
		j.addViolation(checkVersion, u, "the version was made later", s)
	}
}

// checkTreatment checks a response against the unit's earlier responses and the assignment rules.
func (j *Judge) checkTreatment(q Question, u *unit, e *version, s observation) {
	c := responseCheck{j: j, q: q, unit: u, version: e}
	if e.Run != nil {
		if told, ok := u.assigned[run{e.Key, e.Run.No}]; ok {
			c.previous = &told
		}
	}
	reason := string(s.t.Reason)
	if reason == "lease_ended" {
		j.checkLeaseEnded(q, u, e, s)
		return
	}
	if c.previous != nil && j.mayBeUnaware(q, u, run{e.Key, e.Run.No}) && slices.Contains([]string{"not_eligible", "rule_failed", "prerequisite", "ended"}, reason) {
		if c.previous.ended.Before(q.Began) {
			j.Unheard++
		}
		c.previous = nil
	}
	if reason == "assigned" {
		j.Checked[checkSticky]++
		in := run{e.Key, s.t.Run}
		if told, ok := u.assigned[in]; !ok {
			u.assigned[in], u.assignedBy[in] = s, q.Shop
		} else if told.t.Treatment != s.t.Treatment {
			j.addViolation(checkSticky, u, "two treatments of one run", told, s)
		}
	}
	j.Checked[checkReason]++
	if wrong := c.validate(s.t); wrong != "" {
		observations := []observation{s}
		if c.previous != nil {
			observations = []observation{*c.previous, s}
		}
		j.addViolation(checkReason, u, wrong, observations...)
		return
	}
	switch reason {
	case "layer_claimed":
		u.claims = append(u.claims, s)
	case "holdout":
		if d := j.layers[e.Layer].domain; d != "" {
			u.heldOut[d] = s
		}
	}
	j.inferSlot(u, e, s)
}

// checkMergedValues checks that the response's merged parameters include the parameters of every treatment. The
// simulated experiments use distinct parameter names.
func (j *Judge) checkMergedValues(q Question, got client.Answer) {
	j.Checked[checkValues]++
	for _, t := range got.Treatments {
		for _, name := range slices.Sorted(maps.Keys(t.Values)) {
			if got.Values[name] != t.Values[name] && !strings.HasPrefix(name, "teaser.") {
				j.addViolation(checkValues, j.units[q.Person.User], "the answer as a whole lacks "+name, observation{q.Began, q.Ended, t})
			}
		}
	}
}

// Exposed checks the response to an exposure request.
func (j *Judge) Exposed(q Question, got []client.Exposure) {
	u := j.unitOf(q.Person.User, q.Person.Family)
	for _, x := range got {
		s := j.histories[x.Experiment]
		if s == nil {
			continue
		}
		j.Checked[checkExposure]++
		switch string(x.Result) {
		case "confirmed", "already":
			if x.ExposedAt == nil {
				j.addViolation(checkExposure, u, x.Experiment+" was seen at no time")
				continue
			}
			u.exposures = append(u.exposures, exposure{x.Experiment, *x.ExposedAt})
		case "not_assigned":
			for no := range 100 {
				told, ok := u.assigned[run{x.Experiment, no}]
				if ok && told.ended.Before(q.Began) && j.wasCurrentRun(s, no, q) {
					j.addViolation(checkExposure, u, "the exposure was not taken: not_assigned", told)
				}
			}
		default:
			j.addViolation(checkExposure, u, fmt.Sprintf("%s: %s", x.Experiment, x.Result))
		}
	}
}

// wasCurrentRun reports whether run no was the current run on every node throughout the request.
func (j *Judge) wasCurrentRun(s *history, no int, q Question) bool {
	e := s.last
	return e.Run != nil && e.Run.No == no && e.Run.StartedAt.Before(q.Began.Add(-maxLag))
}

// Happened is an event that the service has acknowledged.
type Happened struct {
	world.Event

	At time.Time
}

// Acted records an acknowledged event of a user.
func (j *Judge) Acted(p world.Person, e Happened) {
	j.Checked[checkEvents]++
	u := j.unitOf(p.User, p.Family)
	u.events = append(u.events, e)
}

// Excluded records that a unit must not be counted in any report.
func (j *Judge) Excluded(u client.Unit, why string) {
	if known := j.units[u]; known != nil {
		known.exclusionReason = why
	}
}
