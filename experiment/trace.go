package experiment

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Finding is a step on the way to a decision: what was looked at, and what was found.
type Finding struct {
	Experiment string `json:"experiment,omitempty"` // another one, which this one requires
	Check      string `json:"check"`
	Found      string `json:"found"`
}

// Trace is how the decision about one experiment comes about, in the order of the steps. The
// last one decides.
type Trace struct {
	Findings []Finding
	of       *entry
}

// addTrace adds a finding if somebody asks for them. What is found is put into words only then.
func (a *assigning) addTrace(e *entry, check string, found func() string) {
	if a.question.Trace != nil {
		a.question.Trace.add(e, check, found())
	}
}

func (t *Trace) add(e *entry, check, found string) {
	if t.of == nil {
		t.of = e
	}
	f := Finding{Check: check, Found: found}
	if e != t.of {
		f.Experiment = e.Key
	}
	t.Findings = append(t.Findings, f)
}

// nameOf returns the key of a treatment, or what stands for none.
func nameOf(t *Treatment) string {
	if t == nil {
		return "none"
	}
	return t.Key
}

func (e *entry) sayAssignment(row *Assignment) string {
	if row == nil {
		return fmt.Sprintf("none in run %d", e.Run.No)
	}
	return fmt.Sprintf("%s, by version %d on %s", e.byNo[row.Treatment].Key, row.Version, row.At.UTC().Format(time.RFC3339))
}

func (e *entry) sayOutcome() string {
	switch {
	case e.shipped != nil:
		return "everybody gets " + e.shipped.Key
	case e.keepsUnits():
		return "units keep what they have"
	}
	return "nobody gets a treatment"
}

func (e *entry) saySchedule(now time.Time) string {
	from, until := "any time", "any time"
	if e.Start != nil {
		from = e.Start.UTC().Format(time.RFC3339)
	}
	if e.End != nil {
		until = e.End.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("from %s until %s; it is %s", from, until, now.UTC().Format(time.RFC3339))
}

// sayDomain names the slot of u in every domain on the way up.
func (d *domainTable) sayDomain(u Unit) string {
	way := []string{d.Key}
	for ; d.parent != nil; d = d.parent {
		way = append(way, fmt.Sprintf("which has the slots %s of %s; the unit is in slot %d", saySlots(d.Slots), d.parent.Key, d.place(u)))
	}
	return strings.Join(way, ", ")
}

func (d *domainTable) sayHoldout(u Unit) string {
	var of []string
	for ; d != nil; d = d.parent {
		if d.Holdout > 0 {
			of = append(of, fmt.Sprintf("%s holds out places below %d; the unit has place %d", d.Key, d.Holdout, d.holdoutPlace(u)))
		}
	}
	if of == nil {
		return "none"
	}
	return strings.Join(of, "; ")
}

func saySlots(ranges []SlotRange) string {
	var out []string
	for _, r := range ranges {
		out = append(out, fmt.Sprintf("%d to %d", r.From, r.To-1))
	}
	if out == nil {
		return "none"
	}
	return strings.Join(out, ", ")
}

func (e *entry) saySlot(slot int, owner *entry, place, open int) string {
	text := fmt.Sprintf("slot %d of layer %s, which ", slot, e.Layer)
	switch {
	case owner == nil:
		return text + "nobody owns"
	case owner != e:
		return text + owner.Key + " owns"
	case len(e.Ramp) > 0:
		return text + fmt.Sprintf("it owns; of its slots %d are open, and this is number %d", open, place+1)
	}
	return text + "it owns"
}

func sayClaim(other *entry) string {
	if other == nil {
		return "by no other experiment of the layer"
	}
	return "by " + other.Key + ", which the unit is in"
}

// sayRule also names what each part of the rule comes to, where it has several.
func (a *assigning) sayRule(e *entry, match bool, err error) string {
	said := func(match bool, err error) string {
		if err != nil {
			return "cannot tell: " + err.Error()
		}
		return fmt.Sprint(match)
	}
	told := a.facts(e).told(e.rule)
	attributes, failed := json.Marshal(told)
	if failed != nil || len(told) == 0 {
		attributes = []byte("none")
	}
	text := fmt.Sprintf("%s: %s, with the attributes %s", e.Eligible, said(match, err), attributes)
	if match || e.compile == nil {
		return text
	}
	for _, part := range conditions(e.Eligible) {
		rule, err := e.compile(part)
		if err != nil {
			return text
		}
		text += "; " + part + ": " + said(rule.Match(a.facts(e)))
	}
	return text
}

// conditions returns what a rule joins by && or, on the same level, by ||; nil if it is one
// condition. Neither counts in brackets and in texts.
func conditions(rule string) []string {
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
	at := or // it binds less
	if len(or) == 0 {
		at = and
	}
	if len(at) == 0 {
		return nil
	}
	var out []string
	for _, i := range slices.Concat(at, []int{len(rule)}) {
		out = append(out, strings.TrimSpace(rule[begin:i]))
		begin = i + 2
	}
	return out
}

func (e *entry) sayDraw(u Unit, t *Treatment) string {
	var weights []string
	for _, t := range e.Treatments {
		weights = append(weights, fmt.Sprintf("%s %d", t.Key, t.Weight))
	}
	of := "among the weights " + strings.Join(weights, ", ")
	if e.Bucketing != nil {
		return fmt.Sprintf("%s, %s as %s draws", nameOf(t), of, e.Bucketing.Method)
	}
	return fmt.Sprintf("%s, %s: point %d of %d", nameOf(t), of, draw(e.Run.Salt, u, e.totalWeight), e.totalWeight)
}
