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

// circumstances are those of one answer: what is known about the unit, and the version of the
// experiment that it was given by.
type circumstances struct {
	j       *Judge
	q       Question
	unit    *unit
	edition *edition
	told    *sight // its treatment in the current run, nil if it was told none so far
}

// wrong returns why an answer cannot be, "" if it can.
func (c circumstances) wrong(t client.Treatment) string {
	e, reason := c.edition, string(t.Reason)
	tries := c.j.testers[e.Key][c.unit.Unit]
	if c.q.Shop != nil && c.q.Shop.Lapsed && reason != "forced" && !e.keeps() { // which only nodes know
		tries = ""
	}
	switch {
	case reason == "wrong_unit_type" || reason == "unknown_experiment":
		return "the experiment is for this unit"
	case (reason == "switched_off") != (e.SwitchedOff && !e.is("archived")):
		return fmt.Sprintf("switched off: %t", e.SwitchedOff)
	case reason == "switched_off":
		return ""
	case (reason == "forced") != (tries != "") || tries != "" && tries != t.Treatment:
		return fmt.Sprintf("it tries out %q", tries)
	case reason == "forced":
		return c.gives(t)
	case !e.live():
		return c.wrongAtTheEnd(t)
	case reason == "assigned" || reason == "treatment_emptied":
		return c.gives(t)
	case c.told != nil && c.told.ended.Before(c.q.Began):
		return "it had a treatment before"
	case e.is("paused") != (reason == "paused"):
		return "the experiment is " + string(e.State)
	case reason == "paused":
		return ""
	}
	return c.wrongRefusal(reason)
}

// gives checks a treatment against its definition.
func (c circumstances) gives(t client.Treatment) string {
	e := c.edition
	if string(t.Reason) == "treatment_emptied" {
		for _, a := range e.Treatments {
			if a.Emptied && (c.told == nil || c.told.t.Treatment == a.Key) {
				return ""
			}
		}
		return "its treatment is not emptied"
	}
	arm := e.arm(t.Treatment)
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

func (c circumstances) wrongAtTheEnd(t client.Treatment) string {
	e, reason := c.edition, string(t.Reason)
	had := c.told != nil && c.told.ended.Before(c.q.Began)
	switch {
	case !e.is("stopped"):
		if !e.is(reason) {
			return "the experiment is " + string(e.State)
		}
	case e.Outcome.Ship != "":
		if reason != "shipped" || t.Treatment != e.Outcome.Ship {
			return "everybody gets " + e.Outcome.Ship
		}
		return c.gives(t)
	case e.Outcome.Keep && (reason == "assigned" || reason == "treatment_emptied"):
		return c.gives(t)
	case e.Outcome.Keep && c.told != nil && reason == "layer_claimed": // it has gone on to another one
		return ""
	case reason != "stopped":
		return "the experiment is stopped"
	case e.Outcome.Keep && had:
		return "units keep what they have"
	}
	return ""
}

// wrongRefusal judges why a running experiment did not enrol a unit.
func (c circumstances) wrongRefusal(reason string) string {
	e := c.edition
	l := c.j.layers[e.Layer]
	may, known := matches(e.Eligible, c.q.Attributes, c.unit.ID, c.j.segments)
	wrong := false
	switch reason {
	case "not_started":
		wrong = e.Start == nil || c.q.Began.Add(-skew).After(*e.Start)
	case "ended":
		wrong = e.End == nil || c.q.Ended.Add(skew).Before(*e.End)
	case "traffic":
		slots, certain := e.open(c.q.Ended)
		wrong = l.domain == "" && certain && slots.Size() == world.SlotCount
	case "layer_claimed": // see the end
	case "holdout":
		wrong = l.domain == ""
	case "prerequisite":
		wrong = len(e.Requires) == 0 || c.meets()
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

// meets reports whether the unit certainly has all that the experiment requires.
func (c circumstances) meets() bool {
	for _, r := range c.edition.Requires {
		e := c.j.stories[r.Experiment].last
		if e.Run == nil || !e.live() || e.SwitchedOff || e.known.After(c.q.knows().Add(-lag)) {
			return false
		}
		told, ok := c.unit.told[run{e.Key, e.Run.No}]
		if !ok || !told.ended.Before(c.q.Began) || c.j.unheard(c.q, c.unit, run{e.Key, e.Run.No}) || e.arm(told.t.Treatment).Emptied || !among(r.Treatments, told.t.Treatment) {
			return false
		}
	}
	return true
}

// among reports whether a list, which stands for all if it is empty, has key.
func among(list []string, key string) bool {
	return len(list) == 0 || slices.Contains(list, key)
}

// matches reads a rule: conditions that must all hold. It is not known where one cannot tell
// and no other one fails.
func matches(rule string, a world.Attributes, id string, segments map[string]map[string]bool) (yes, known bool) {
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
			least, _ := strconv.Atoi(value) // the world writes numbers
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
