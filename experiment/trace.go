package experiment

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Finding is one of the checks that led to a decision about a unit's treatment.
//
//openapi:name ExplanationStep
type Finding struct {
	Experiment string `json:"experiment,omitempty"` // Set if the check concerns a prerequisite experiment.
	Check      string `json:"check"`                // The subject of the check.
	Found      string `json:"found"`                // The result of the check.
}

// Trace lists the checks that led to the decision about one experiment, in order. The last check determined the
// decision.
type Trace struct {
	Findings []Finding
	subject  *entry // the experiment that is explained, as opposed to its prerequisites
}

// addTrace adds a finding if tracing is on. It calls describe only in that case.
func (a *evaluation) addTrace(e *entry, check string, describe func() string) {
	if a.question.Trace != nil {
		a.question.Trace.add(e, check, describe())
	}
}

func (t *Trace) add(e *entry, check, result string) {
	if t.subject == nil {
		t.subject = e
	}
	f := Finding{Check: check, Found: result}
	if e != t.subject {
		f.Experiment = e.Key
	}
	t.Findings = append(t.Findings, f)
}

// keyOrNone returns the key of t, or "none" if t is nil.
func keyOrNone(t *Treatment) string {
	if t == nil {
		return "none"
	}
	return t.Key
}

func (e *entry) describeKillSwitch() string {
	if f := e.findSwitchedOffFlag(); f != "" {
		return "true, because the flag " + f + " is switched off"
	}
	return strconv.FormatBool(e.SwitchedOff)
}

func (e *entry) describeAssignment(row *Assignment) string {
	if row == nil {
		return fmt.Sprintf("none in run %d", e.Run.No)
	}
	return fmt.Sprintf("%s, assigned by version %d on %s", e.byNo[row.Treatment].Key, row.Version, row.At.UTC().Format(time.RFC3339))
}

func (e *entry) describeOutcome() string {
	switch {
	case e.shipped != nil && e.Outcome.TestedAudience:
		return "the tested audience gets " + e.shipped.Key
	case e.shipped != nil:
		return "everyone gets " + e.shipped.Key
	case e.keepsUnits():
		return "units keep their treatments"
	}
	return "no unit gets a treatment"
}

func (e *entry) describeSchedule(now time.Time) string {
	from, until := "any time", "any time"
	if e.Start != nil {
		from = e.Start.UTC().Format(time.RFC3339)
	}
	if e.End != nil {
		until = e.End.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("from %s until %s; the current time is %s", from, until, now.UTC().Format(time.RFC3339))
}

// describeDomain describes the slot of u in d and in each ancestor.
func (d *domainNode) describeDomain(u Unit) string {
	parts := []string{d.Key}
	for ; d.parent != nil; d = d.parent {
		parts = append(parts, fmt.Sprintf("which has the slots %s of %s; the unit is in slot %d", describeSlotRanges(d.Slots), d.parent.Key, d.parentSlot(u)))
	}
	return strings.Join(parts, ", ")
}

func (d *domainNode) describeHoldout(u Unit) string {
	var parts []string
	for ; d != nil; d = d.parent {
		if d.Holdout > 0 {
			parts = append(parts, fmt.Sprintf("domain %s holds out the buckets below %d; the unit is in bucket %d", d.Key, d.Holdout, d.holdoutSlot(u)))
		}
	}
	if parts == nil {
		return "none"
	}
	return strings.Join(parts, "; ")
}

func describeSlotRanges(ranges []SlotRange) string {
	var out []string
	for _, r := range ranges {
		out = append(out, fmt.Sprintf("%d to %d", r.From, r.To-1))
	}
	if out == nil {
		return "none"
	}
	return strings.Join(out, ", ")
}

// describeSlot describes who owns the unit's slot. index is the slot's zero-based position among the owner's slots, and
// enrolling is how many slots of e the ramp currently lets enroll units.
func (e *entry) describeSlot(slot int, owner *entry, index, enrolling int) string {
	text := fmt.Sprintf("slot %d of layer %s, which ", slot, e.Layer)
	switch {
	case owner == nil:
		return text + "no experiment owns"
	case owner != e:
		return text + "experiment " + owner.Key + " owns"
	case len(e.Ramp) > 0:
		return text + fmt.Sprintf("this experiment owns; the rollout covers the experiment's first %d slots, and this slot is number %d", enrolling, index+1)
	}
	return text + "this experiment owns"
}

// describeClaim describes the result of the mutual exclusion check. other is the conflicting experiment, or nil.
func describeClaim(other *entry) string {
	if other == nil {
		return "the unit is in no other experiment of the layer"
	}
	return "the unit is already in experiment " + other.Key
}

// describeRule describes the result of the targeting rule. If the rule does not match, it adds the result of each
// condition, in a form that describeFailedConditions searches.
func (a *evaluation) describeRule(e *entry, match bool, err error) string {
	formatResult := func(match bool, err error) string {
		if err != nil {
			return "cannot be evaluated: " + err.Error()
		}
		return fmt.Sprint(match)
	}
	values := a.facts(e.segments).attributesFor(e.rule)
	attributes, marshalErr := json.Marshal(values)
	if marshalErr != nil || len(values) == 0 {
		attributes = []byte("none")
	}
	text := fmt.Sprintf("%s: %s, with the attributes %s", e.Eligible, formatResult(match, err), attributes)
	if match || e.compile == nil {
		return text
	}
	for _, part := range splitConditions(e.Eligible) {
		rule, err := e.compile(part)
		if err != nil {
			return text
		}
		text += "; " + part + ": " + formatResult(rule.Match(a.facts(e.segments)))
	}
	return text
}

// splitConditions splits a rule at its top-level || operators or, if there are none, at its top-level && operators. It
// ignores operators in brackets and string literals. It returns nil for a single condition and for a top-level ?: operator.
func splitConditions(rule string) []string {
	var quote rune
	depth, begin := 0, 0
	var and, or []int
	skip := false
	for i, c := range rule {
		switch {
		case skip:
			skip = false
		case quote != 0:
			skip = c == '\\'
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case strings.ContainsRune("([{", c):
			depth++
		case strings.ContainsRune(")]}", c):
			depth--
		case depth == 0 && strings.HasPrefix(rule[i:], "&&"):
			and = append(and, i)
		case depth == 0 && strings.HasPrefix(rule[i:], "||"):
			or = append(or, i)
		case depth == 0 && c == '?':
			return nil
		}
	}
	operators := or // || has the lower precedence.
	if len(or) == 0 {
		operators = and
	}
	if len(operators) == 0 {
		return nil
	}
	var out []string
	for _, i := range slices.Concat(operators, []int{len(rule)}) {
		out = append(out, strings.TrimSpace(rule[begin:i]))
		begin = i + 2
	}
	return out
}

func (e *entry) describeBucketing(u Unit, t *Treatment) string {
	var weights []string
	for _, t := range e.Treatments {
		weights = append(weights, fmt.Sprintf("%s %d", t.Key, t.Weight))
	}
	weightsText := "chosen with the weights " + strings.Join(weights, ", ")
	if e.Bucketing != nil {
		return fmt.Sprintf("%s, %s by the imported bucketing method %s", keyOrNone(t), weightsText, e.Bucketing.Method)
	}
	return fmt.Sprintf("%s, %s: hash bucket %d of %d", keyOrNone(t), weightsText, hashToBucket(e.Run.Salt, u, e.totalWeight), e.totalWeight)
}
