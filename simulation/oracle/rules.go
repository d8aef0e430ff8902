package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

// responseCheck validates one response against the unit's history and the experiment version in the response.
type responseCheck struct {
	j        *Judge   // the test oracle
	q        Question // the request that the response belongs to
	unit     *unit
	version  *version
	previous *observation // the unit's earlier treatment in the current run, or nil
}

// validate returns why a response is invalid, or "" if it is valid.
func (c responseCheck) validate(t client.Treatment) string {
	e, reason := c.version, string(t.Reason)
	forced := c.j.testers[e.Key][c.unit.Unit]
	if c.q.Shop != nil && c.q.Shop.Lapsed && reason != "forced" && !e.keepsAssignments() { // without a lease, an SDK process does not know the testers
		forced = ""
	}
	switch {
	case reason == "wrong_unit_type" || reason == "unknown_experiment":
		return fmt.Sprintf("the response has the reason %q, although the experiment exists and has this unit's type", reason)
	case (reason == "switched_off") != (e.SwitchedOff && !e.hasState("archived")):
		return fmt.Sprintf("the reason contradicts the kill switch (switched off: %t)", e.SwitchedOff)
	case reason == "switched_off":
		return ""
	case (reason == "forced") != (forced != "") || forced != "" && forced != t.Treatment:
		return fmt.Sprintf("the response contradicts the unit's forced treatment %q", forced)
	case reason == "forced":
		return c.validateTreatment(t)
	case !e.isLive():
		return c.validateInactive(t)
	case reason == "assigned" || reason == "treatment_emptied":
		return c.validateTreatment(t)
	case c.previous != nil && c.previous.ended.Before(c.q.Began):
		return "the response has no treatment, although the unit already had a treatment in this run"
	case e.hasState("paused") != (reason == "paused"):
		return fmt.Sprintf("the response has the reason %q, although the experiment is %s", reason, e.State)
	case reason == "paused":
		return ""
	}
	return c.validateRefusal(reason)
}

// validateTreatment checks a returned treatment against its definition.
func (c responseCheck) validateTreatment(t client.Treatment) string {
	e := c.version
	if string(t.Reason) == "treatment_emptied" {
		for _, a := range e.Treatments {
			if a.Emptied && (c.previous == nil || c.previous.t.Treatment == a.Key) {
				return ""
			}
		}
		return "the response reports a withdrawn treatment, although the unit's treatment is not withdrawn"
	}
	arm := e.findTreatment(t.Treatment)
	switch {
	case arm == nil:
		return fmt.Sprintf("the response has the treatment %q, although the version has no such treatment", t.Treatment)
	case arm.Emptied && string(t.Reason) == "assigned":
		return fmt.Sprintf("the response assigns the treatment %q, although the treatment is withdrawn", t.Treatment)
	case !maps.Equal(arm.Values, t.Values):
		return fmt.Sprintf("the response has the parameters %v, although the treatment's parameters must be %v", t.Values, arm.Values)
	case string(t.Reason) == "assigned" && (e.Run == nil || e.Run.No != t.Run):
		return fmt.Sprintf("the response names run %d, although the version has a different run", t.Run)
	}
	return ""
}

// validateInactive checks a response for an experiment that is neither running nor paused.
func (c responseCheck) validateInactive(t client.Treatment) string {
	e, reason := c.version, string(t.Reason)
	wasEnrolled := c.previous != nil && c.previous.ended.Before(c.q.Began)
	switch {
	case !e.hasState("stopped"):
		if !e.hasState(reason) {
			return fmt.Sprintf("the response has the reason %q, although the experiment is %s", reason, e.State)
		}
	case e.Outcome.TestedAudience && reason != "shipped":
		return c.validateExclusion(reason)
	case e.Outcome.Ship != "":
		if eligible, _ := evaluateRule(e.Eligible, c.q.Attributes, c.unit.ID, c.j.segments); e.Outcome.TestedAudience && !eligible {
			return "the response ships a treatment, although the targeting rule excludes the unit: " + e.Eligible
		}
		if reason != "shipped" || t.Treatment != e.Outcome.Ship {
			return fmt.Sprintf("the response has the treatment %q and the reason %q, although every unit must get the shipped treatment %s",
				t.Treatment, reason, e.Outcome.Ship)
		}
		return c.validateTreatment(t)
	case e.Outcome.Keep && (reason == "assigned" || reason == "treatment_emptied"):
		return c.validateTreatment(t)
	case e.Outcome.Keep && c.previous != nil && reason == "layer_claimed": // the unit has moved to another experiment of the layer
		return ""
	case reason != "stopped":
		return fmt.Sprintf("the response has the reason %q, although the experiment is stopped", reason)
	case e.Outcome.Keep && wasEnrolled:
		return "the response has no treatment for an enrolled unit, although enrolled units must keep their treatments"
	}
	return ""
}

// validateExclusion checks the reason why a unit did not get the treatment that was shipped to the tested audience.
func (c responseCheck) validateExclusion(reason string) string {
	switch reason {
	case "prerequisite", "not_eligible", "rule_failed":
		return c.validateRefusal(reason)
	case "traffic": // only the domain still limits the traffic
		if c.j.layers[c.version.Layer].domain != "" {
			return ""
		}
	}
	return "the response excludes the unit, although the tested audience must get the shipped treatment " + c.version.Outcome.Ship
}

// validateRefusal checks the reason why a running experiment did not enroll a unit.
func (c responseCheck) validateRefusal(reason string) string {
	e := c.version
	l := c.j.layers[e.Layer]
	eligible, known := evaluateRule(e.Eligible, c.q.Attributes, c.unit.ID, c.j.segments)
	wrong := false
	switch reason {
	case "not_started":
		wrong = e.Start == nil || c.q.Began.Add(-maxSkew).After(*e.Start)
	case "ended":
		wrong = e.End == nil || c.q.Ended.Add(maxSkew).Before(*e.End)
	case "traffic":
		slots, certain := e.openSlots(c.q.Ended)
		wrong = l.domain == "" && certain && slots.Size() == world.SlotCount
	case "layer_claimed": // checked later, by checkResponsesStored
	case "holdout":
		wrong = l.domain == ""
	case "prerequisite":
		wrong = len(e.Requires) == 0 || c.meetsPrerequisites()
	case "not_eligible":
		wrong = eligible || !known
	case "rule_failed":
		wrong = known
	default:
		return "the reason is not valid for a running experiment"
	}
	if wrong {
		return "the experiment's definition does not justify this reason"
	}
	return ""
}

// meetsPrerequisites reports whether the unit is certain to meet all prerequisites of the experiment.
func (c responseCheck) meetsPrerequisites() bool {
	for _, r := range c.version.Requires {
		e := c.j.histories[r.Experiment].last
		if e.Run == nil || !e.isLive() || e.SwitchedOff || e.ackedAt.After(c.q.freshAsOf().Add(-maxLag)) {
			return false
		}
		runKey := run{e.Key, e.Run.No}
		earlier, ok := c.unit.assigned[runKey]
		responderKnows := ok && earlier.ended.Before(c.q.Began) && !c.j.mayBeUnaware(c.q, c.unit, runKey)
		if !responderKnows || e.findTreatment(earlier.t.Treatment).Emptied || !isAllowed(r.Treatments, earlier.t.Treatment) {
			return false
		}
	}
	return true
}

// isAllowed reports whether list contains key. An empty list allows every key.
func isAllowed(list []string, key string) bool {
	return len(list) == 0 || slices.Contains(list, key)
}

// evaluateRule evaluates a targeting rule, which is a conjunction of conditions, for the unit with the given ID and the attributes a.
// segments holds the members of each audience segment. The result known is false if a condition needs missing attributes and no
// other condition is false.
func evaluateRule(rule string, a world.Attributes, id string, segments map[string]map[string]bool) (matches, known bool) {
	matches, known = true, true
	if rule == "" {
		return matches, known
	}
	texts := map[string]string{"country": a.Country, "plan": a.Plan}
	for condition := range strings.SplitSeq(rule, " && ") {
		if key, ok := strings.CutPrefix(condition, "!segment("); ok {
			if segments[strings.Trim(key, `")`)][id] {
				return false, true
			}
			continue
		}
		if a == (world.Attributes{}) {
			known = false
			continue
		}
		name, rest, _ := strings.Cut(condition, " ")
		operator, value, _ := strings.Cut(rest, " ")
		var satisfied bool
		switch operator {
		case ">=":
			least, _ := strconv.Atoi(value) // the simulation generates only valid numbers
			satisfied = a.Age >= least
		default: // == and in
			satisfied = strings.Contains(value, strconv.Quote(texts[name]))
		}
		if !satisfied {
			return false, true
		}
	}
	return matches && known, known
}
