package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// preview is what saving a form would do.
type preview struct {
	Text     string
	Keys     string // what the shop calls things
	Changes  []change
	Units    *int64
	Warnings []string
	Biased   bool
}

func newPreview(p *formPage, def experiment.Definition, e client.Experiment, layer client.Layer, zone *time.Location) *preview {
	out := &preview{Changes: newChanges(inZone(e.Changes, zone)), Biased: len(experiment.Biased(e.Changes)) > 0}
	if e.Units != nil && *e.Units > 0 {
		out.Units = e.Units
	}
	for _, w := range e.Warnings {
		if slices.ContainsFunc(e.Changes, func(c experiment.Change) bool { return c.Why != "" && strings.Contains(w, c.Why) }) {
			continue // the change says so itself
		}
		out.Warnings = append(out.Warnings, sentence(w))
	}
	if p.Was != nil {
		if len(out.Changes) == 0 {
			out.Text = "This is as it was: there is nothing to save."
		}
		return out
	}
	out.Changes = nil // against nothing
	weights := 0
	for _, t := range def.Treatments {
		weights += t.Weight
	}
	var shares, keys []string
	for _, t := range def.Treatments {
		shares, keys = append(shares, fmt.Sprintf("%s get %s", percent(float64(t.Weight)/float64(weights)), t.Title())), append(keys, t.Key)
	}
	units := words.Plural(layer.UnitType)
	if layer.Domain != "" && layer.Domain != experiment.EveryoneDomain {
		units += " of the domain " + layer.Domain
	}
	out.Text = fmt.Sprintf("Once you start it, %s of all %s%s take part%s. Of those %s.",
		percent(share(def.Slots)), units, onlyWho(def), onlyWhen(def, zone), strings.Join(shares, ", "))
	if len(def.Ramp) > 0 {
		out.Text += fmt.Sprintf(" It opens step by step from %s, with %s first.", dayAndTime(def.Ramp[0].At, zone), percent(float64(def.Ramp[0].Slots)/experiment.SlotCount))
	}
	out.Keys = fmt.Sprintf("Your shop asks for it as %s, and is told %s.", def.Key, strings.Join(keys, " or "))
	return out
}

// onlyWho says which units may take part, if not all.
func onlyWho(d experiment.Definition) string {
	var must []string
	if d.Eligible != "" {
		must = append(must, "match the rule")
	}
	for _, r := range d.Requires {
		must = append(must, "are in "+r.Experiment)
	}
	if len(must) == 0 {
		return ""
	}
	return " who " + strings.Join(must, " and ")
}

// onlyWhen says when they may, if not always.
func onlyWhen(d experiment.Definition, zone *time.Location) string {
	text := ""
	if d.Start != nil {
		text += ", but not before " + dayAndTime(*d.Start, zone)
	}
	if d.End != nil {
		text += ", until " + dayAndTime(*d.End, zone)
	}
	if d.MaxUnits > 0 {
		text += ", until there are " + words.Count(d.MaxUnits)
	}
	return text
}

func dayAndTime(t time.Time, zone *time.Location) string {
	return t.In(zone).Format(dayLayout + ", 15:04")
}

// inZone returns changes with the times that the form has, not those of the API.
func inZone(all []experiment.Change, zone *time.Location) []experiment.Change {
	var local func(v any) any
	local = func(v any) any {
		switch x := v.(type) {
		case string:
			if at, err := time.Parse(time.RFC3339Nano, x); err == nil {
				return dayAndTime(at, zone)
			}
		case []any:
			steps := make([]any, len(x))
			for i, one := range x {
				step, _ := one.(map[string]any) // as a ramp has no other
				slots, _ := step["slots"].(float64)
				steps[i] = fmt.Sprintf("%s from %v", percent(slots/experiment.SlotCount), local(step["at"]))
			}
			return steps
		}
		return v
	}
	all = slices.Clone(all)
	for i, c := range all {
		if c.Field == "start" || c.Field == "end" || c.Field == "ramp" {
			all[i].From, all[i].To = local(c.From), local(c.To)
		}
	}
	return all
}
