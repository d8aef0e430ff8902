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

// Names of the checks. They are JSON keys in the output of xpd simulate, and must not change.
const (
	checkVersion    = "edits are in force"        // responses use a current version of the experiment
	checkSticky     = "treatments are for ever"   // a unit keeps its treatment for a run
	checkReason     = "reasons fit the rules"     // the reason in a response follows from the assignment rules
	checkLayer      = "one experiment of a layer" // the experiments of a layer are mutually exclusive
	checkSlots      = "slots are for ever"        // a unit's traffic slot never changes
	checkEnrolled   = "who may be enrolled"       // only eligible units have stored assignments
	checkStored     = "what was told is stored"   // acknowledged assignments and exposures are stored
	checkExposure   = "exposures"                 // responses to exposure requests are correct
	checkEvents     = "events"                    // events are accepted exactly once
	checkStatistics = "shares and independence"   // group sizes match the weights, and runs are independent
	checkReport     = "reports"                   // reports match a naive computation
	checkValues     = "values"                    // a response's merged parameters are complete
)

// Answer checks one response. Callers must pass responses in the order in which they finished, and only after reporting
// every edit that had finished by then.
func (j *Judge) Answer(q Question, got client.Answer) {
	enrolled := map[string]observation{} // by layer
	isFirstRequest := map[string]bool{}
	j.recordSDKState(q)
	for _, t := range got.Treatments {
		s := j.histories[t.Experiment]
		if s == nil || t.Reason == "unknown_experiment" && s.mayBeUnknownTo(q) {
			continue // the experiment is not part of the simulation, or was only just created
		}
		seen := observation{q.Began, q.Ended, t}
		e := s.byVersion[t.Version]
		if e == nil {
			j.addViolation(checkVersion, nil, "no edit created this version", seen)
			continue
		}
		u := j.resolveUnit(q, j.layers[e.Layer].unitType, seen)
		if u == nil {
			continue
		}
		if !u.hasRequested {
			isFirstRequest[j.layers[e.Layer].unitType] = true
		}
		j.checkVersionCurrent(q, u, e, seen)
		j.checkTreatment(q, u, e, seen)
		if string(t.Reason) != "assigned" {
			continue
		}
		j.Checked[checkLayer]++
		if other, both := enrolled[e.Layer]; both {
			j.addViolation(checkLayer, u, "the unit is in two experiments of layer "+e.Layer, other, seen)
		}
		enrolled[e.Layer] = seen
	}
	for unitType := range isFirstRequest {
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
			j.addViolation(checkReason, nil, "the request has no "+unitType+", but the reason is not wrong_unit_type", seen)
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

// checkVersionCurrent checks that the experiment version e in the response s could have been in effect during the request. It also
// updates j.Latest, the longest time for which a replaced version was still used.
func (j *Judge) checkVersionCurrent(q Question, u *unit, e *version, s observation) {
	j.Checked[checkVersion]++
	if j.usedOutdatedVersion(q, e, s) {
		j.addViolation(checkLease, u, "an SDK process used this version after an edit had changed the bucketing", s)
	}
	if late := e.staleness(q.freshAsOf()); late > 0 {
		if j.Latest = max(j.Latest, late); late > maxLag {
			j.addViolation(checkVersion, u, fmt.Sprintf("version %d had replaced this version %s earlier", e.next.Version, late), s)
		}
	}
	if s.ended.Add(maxSkew).Before(e.sentAt) {
		j.addViolation(checkVersion, u, "the version was created after the response", s)
	}
}

// checkTreatment checks the response s, which used the experiment version e, against the unit's earlier responses and the assignment
// rules. It also records in u what the response reveals: the unit's treatment, whether the unit is in a holdout or in another
// experiment of the layer, and which traffic slots the unit can still have.
func (j *Judge) checkTreatment(q Question, u *unit, e *version, s observation) {
	c := responseCheck{j: j, q: q, unit: u, version: e}
	if e.Run != nil {
		if earlier, ok := u.assigned[run{e.Key, e.Run.No}]; ok {
			c.previous = &earlier
		}
	}
	reason := string(s.t.Reason)
	if reason == "lease_ended" {
		j.checkLeaseEnded(q, u, e, s)
		return
	}
	// A responder that does not know the earlier assignment yet may reject the unit, so that assignment is then ignored.
	if c.previous != nil && j.mayBeUnaware(q, u, run{e.Key, e.Run.No}) && slices.Contains([]string{"not_eligible", "rule_failed", "prerequisite", "ended"}, reason) {
		if c.previous.ended.Before(q.Began) {
			j.Unheard++
		}
		c.previous = nil
	}
	if reason == "assigned" {
		j.Checked[checkSticky]++
		runKey := run{e.Key, s.t.Run}
		if earlier, ok := u.assigned[runKey]; !ok {
			u.assigned[runKey], u.assignedBy[runKey] = s, q.Shop
		} else if earlier.t.Treatment != s.t.Treatment {
			j.addViolation(checkSticky, u, "the unit received two treatments in one run", earlier, s)
		}
	}
	j.Checked[checkReason]++
	if problem := c.validate(s.t); problem != "" {
		observations := []observation{s}
		if c.previous != nil {
			observations = []observation{*c.previous, s}
		}
		j.addViolation(checkReason, u, problem, observations...)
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
// simulated experiments use distinct parameter names. The parameters teaser.* of the factorial experiment are not checked.
func (j *Judge) checkMergedValues(q Question, got client.Answer) {
	j.Checked[checkValues]++
	for _, t := range got.Treatments {
		for _, name := range slices.Sorted(maps.Keys(t.Values)) {
			if got.Values[name] != t.Values[name] && !strings.HasPrefix(name, "teaser.") && !slices.Contains(got.Unavailable, name) {
				j.addViolation(checkValues, j.units[q.Person.User], "the response's merged parameters are missing or differ in "+name, observation{q.Began, q.Ended, t})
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
				j.addViolation(checkExposure, u, "the confirmed exposure to "+x.Experiment+" has no time")
				continue
			}
			u.exposures = append(u.exposures, exposure{x.Experiment, *x.ExposedAt})
		case "not_assigned":
			for no := range 100 { // more runs than a simulation starts
				earlier, ok := u.assigned[run{x.Experiment, no}]
				if ok && earlier.ended.Before(q.Began) && j.wasCurrentRun(s, no, q) {
					j.addViolation(checkExposure, u, "the exposure of an enrolled unit was rejected with not_assigned", earlier)
				}
			}
		default:
			j.addViolation(checkExposure, u, fmt.Sprintf("the exposure to %s has the unexpected result %s", x.Experiment, x.Result))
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

	At         time.Time
	AcceptedAt time.Time // when the service or a Recorder had accepted the event
}

// Acted records an acknowledged event of a user.
func (j *Judge) Acted(p world.Person, e Happened) {
	j.Checked[checkEvents]++
	u := j.unitOf(p.User, p.Family)
	u.events = append(u.events, e)
}

// Excluded records that a unit must not be counted in any report.
func (j *Judge) Excluded(u client.Unit, reason string) {
	if known := j.units[u]; known != nil {
		known.exclusionReason = reason
	}
}
