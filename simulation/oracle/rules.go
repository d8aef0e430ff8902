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
	j        *Judge
	q        Question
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
		return "the experiment is for this unit"
	case (reason == "switched_off") != (e.SwitchedOff && !e.hasState("archived")):
		return fmt.Sprintf("switched off: %t", e.SwitchedOff)
	case reason == "switched_off":
		return ""
	case (reason == "forced") != (forced != "") || forced != "" && forced != t.Treatment:
		return fmt.Sprintf("it tries out %q", forced)
	case reason == "forced":
		return c.validateTreatment(t)
	case !e.isLive():
		return c.validateInactive(t)
	case reason == "assigned" || reason == "treatment_emptied":
		return c.validateTreatment(t)
	case c.previous != nil && c.previous.ended.Before(c.q.Began):
		return "it had a treatment before"
	case e.hasState("paused") != (reason == "paused"):
		return "the experiment is " + string(e.State)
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
		return "its treatment is not emptied"
	}
	arm := e.findTreatment(t.Treatment)
	switch {
	case arm == nil:
		return "there is no such treatment"
	case arm.Emptied && string(t.Reason) == "assigned":
		return "the treatment is emptied"
	case !maps.Equal(arm.Values, t.Values):
		return fmt.Sprintf("the values of the treatment are %v", arm.Values)
	case string(t.Reason) == "assigned" && (e.Run == nil || e.Run.No != t.Run):
		return "the run is another one"
	}
	return ""
}

func (c responseCheck) validateInactive(t client.Treatment) string {
	e, reason := c.version, string(t.Reason)
	had := c.previous != nil && c.previous.ended.Before(c.q.Began)
	switch {
	case !e.hasState("stopped"):
		if !e.hasState(reason) {
			return "the experiment is " + string(e.State)
		}
	case e.Outcome.TestedAudience && reason != "shipped":
		return c.validateExclusion(reason)
	case e.Outcome.Ship != "":
		if may, _ := evaluateRule(e.Eligible, c.q.Attributes, c.unit.ID, c.j.segments); e.Outcome.TestedAudience && !may {
			return "the rule leaves it out: " + e.Eligible
		}
		if reason != "shipped" || t.Treatment != e.Outcome.Ship {
			return "everybody gets " + e.Outcome.Ship
		}
		return c.validateTreatment(t)
	case e.Outcome.Keep && (reason == "assigned" || reason == "treatment_emptied"):
		return c.validateTreatment(t)
	case e.Outcome.Keep && c.previous != nil && reason == "layer_claimed": // the unit has moved to another experiment of the layer
		return ""
	case reason != "stopped":
		return "the experiment is stopped"
	case e.Outcome.Keep && had:
		return "units keep what they have"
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
	return "the tested audience gets " + c.version.Outcome.Ship
}

// validateRefusal checks the reason why a running experiment did not enroll a unit.
func (c responseCheck) validateRefusal(reason string) string {
	e := c.version
	l := c.j.layers[e.Layer]
	may, known := evaluateRule(e.Eligible, c.q.Attributes, c.unit.ID, c.j.segments)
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
		wrong = may || !known
	case "rule_failed":
		wrong = known
	default:
		return "there is no such reason"
	}
	if wrong {
		return "the experiment does not say so"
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
		told, ok := c.unit.assigned[run{e.Key, e.Run.No}]
		if !ok || !told.ended.Before(c.q.Began) || c.j.mayBeUnaware(c.q, c.unit, run{e.Key, e.Run.No}) || e.findTreatment(told.t.Treatment).Emptied || !isAllowed(r.Treatments, told.t.Treatment) {
			return false
		}
	}
	return true
}

// isAllowed reports whether list contains key. An empty list allows every key.
func isAllowed(list []string, key string) bool {
	return len(list) == 0 || slices.Contains(list, key)
}

// evaluateRule evaluates a targeting rule, which is a conjunction of conditions. The result known is false if a
// condition needs missing attributes and no other condition is false.
func evaluateRule(rule string, a world.Attributes, id string, segments map[string]map[string]bool) (yes, known bool) {
	yes, known = true, true
	if rule == "" {
		return yes, known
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
		var holds bool
		switch operator {
		case ">=":
			least, _ := strconv.Atoi(value) // the simulation generates only valid numbers
			holds = a.Age >= least
		default: // == and in
			holds = strings.Contains(value, strconv.Quote(texts[name]))
		}
		if !holds {
			return false, true
		}
	}
	return yes && known, known
}
