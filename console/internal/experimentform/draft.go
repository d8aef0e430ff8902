package experimentform

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/metricform"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// draft holds the raw input of the experiment form. The inputs are named like the API's fields, so that an API error
// can be shown at the right input.
type draft struct {
	Key, Name, Description, Owner string
	Tags                          string // separated by commas
	Layer                         string // empty to create a dedicated layer
	UnitType, Domain              string // for a dedicated layer
	Share                         string // percentage of the layer's units
	Treatments                    []treatmentDraft
	Control                       string // the index of the control treatment
	Factors                       []factorDraft
	AA                            bool // the experiment is an A/A test
	Metrics                       []metricform.Draft
	Eligible                      string // the targeting rule
	Requires                      []requirementDraft
	Start, End                    string // in the viewer's time zone
	Ramp                          []rampStepDraft
	MaxUnits                      string
	Planned, Expected             string // sample sizes, in units
	FollowUp                      string // in hours
	Rate, Lift                    string // the baseline conversion rate and the lift to detect, in percent; used to propose Planned
	Significance                  string // the significance level, in percent
	FixedHorizon, IsUnadjusted    bool
	KeepAttributes                string // separated by commas
	More                          string // YAML for the fields that have no input

	Version    int64  // the version being edited, or 0 for a new experiment
	Reason     string // the reason for the change, which the version history shows
	AcceptBias bool   // save the change even if it biases the results
}

// treatmentDraft holds the raw form input for a treatment. Values has one parameter per line.
type treatmentDraft struct {
	Key, Name, Weight, Values string
	Emptied                   bool // the treatment is withdrawn from its units
}

type factorDraft struct{ Name, Levels string } // one level per line

// requirementDraft holds the raw form input for a prerequisite. Treatments is a list of keys, or empty for any treatment.
type requirementDraft struct{ Experiment, Treatments string }

// rampStepDraft is one step of a ramp. Share is a percentage of the layer's units.
type rampStepDraft struct{ At, Share string }

// newDraft returns the default form for a new experiment.
func newDraft(shared ...experiment.SharedMetric) draft {
	d := draft{
		UnitType: "user", Share: "100", Control: "0",
		Treatments: []treatmentDraft{{Name: "old", Weight: "1"}, {Name: "new", Weight: "1"}},
	}
	if !slices.ContainsFunc(shared, func(s experiment.SharedMetric) bool { return s.Default && (s.IsGoal() || s.Key == "buyers") }) {
		d.Metrics = []metricform.Draft{{Name: "buyers", Kind: string(experiment.MetricConversion), Event: experiment.EventPurchase, Role: metricform.RoleGoal}}
	}
	return d
}

// copyOf returns the form for a new experiment that is modeled on e. It omits what belongs to the history of e: its
// dates, its withdrawn treatments and the bucketing of another system.
func copyOf(e client.Experiment, zone *time.Location, s inventory.Catalog) draft {
	e.Start, e.End, e.Ramp, e.Version = nil, nil, nil, 0
	d := draftOf(e, zone)
	d.Key, d.Name = "", "Copy of "+e.Title()
	for i, t := range d.Treatments {
		if t.Weight == "0" {
			d.Treatments[i].Weight, d.Treatments[i].Emptied = strconv.Itoa(slices.MaxFunc(e.Treatments, byWeight).Weight), false
		}
	}
	for i, m := range d.Metrics { // a metric that is no longer shared becomes a private metric
		d.Metrics[i].Shared = m.Shared && slices.ContainsFunc(s.Shared, func(o experiment.SharedMetric) bool { return o.Key == m.Key })
	}
	layer := s.Layer(e.Layer)
	d.UnitType, d.Domain = layer.UnitType, layer.Domain
	if display.SlotsIn(inventory.FreeSlots(e.Layer, "", s.Experiments)) < display.SlotsIn(e.Slots) {
		d.Layer = ""
	}
	return d
}

func byWeight(a, b experiment.Treatment) int {
	return a.Weight - b.Weight
}

// draftOf fills the form from an experiment.
func draftOf(e client.Experiment, zone *time.Location) draft {
	d := draft{
		Key: e.Key, Name: e.Name, Description: e.Description, Owner: e.Owner, Layer: e.Layer, Share: forms.ShareText(display.SlotsIn(e.Slots)), Eligible: e.Eligible, AA: e.AA,
		Start: forms.LocalTime(e.Start, zone), End: forms.LocalTime(e.End, zone), FixedHorizon: e.FixedHorizon, Version: e.Version, Tags: strings.Join(e.Tags, ", "),
	}
	d.Significance, d.IsUnadjusted, d.KeepAttributes = significanceText(e.Definition), e.SkipVarianceReduction, strings.Join(e.KeepAttributes, ", ")
	if e.PlannedUnits > 0 {
		d.Planned = strconv.FormatInt(e.PlannedUnits, 10)
	}
	if e.FollowUpHours != nil {
		d.FollowUp = cmp.Or(forms.NumberText(*e.FollowUpHours), "0")
	}
	if e.ExpectedUnits > 0 {
		d.Expected = strconv.FormatInt(e.ExpectedUnits, 10)
	}
	if e.MaxUnits > 0 {
		d.MaxUnits = strconv.FormatInt(e.MaxUnits, 10)
	}
	for i, t := range e.Treatments {
		if t.Control {
			d.Control = strconv.Itoa(i)
		}
		d.Treatments = append(d.Treatments, treatmentDraftOf(t))
	}
	for _, f := range e.Factors {
		d.Factors = append(d.Factors, factorDraft{f.Name, forms.LevelsText(f.Levels)})
	}
	for _, r := range e.Requires {
		d.Requires = append(d.Requires, requirementDraft{r.Experiment, strings.Join(r.Treatments, ", ")})
	}
	for _, step := range e.Ramp {
		d.Ramp = append(d.Ramp, rampStepDraft{forms.LocalTime(&step.At, zone), forms.ShareText(step.Slots)})
	}
	for _, m := range e.Metrics {
		d.Metrics = append(d.Metrics, metricform.DraftOf(m))
	}
	return d
}

func treatmentDraftOf(t experiment.Treatment) treatmentDraft {
	return treatmentDraft{t.Key, t.Name, strconv.Itoa(t.Weight), forms.ValuesText(t.Values), t.Emptied}
}

// readDraft reads a submitted form.
func readDraft(q url.Values) draft {
	get := func(name string) string { return web.NormalizeInput(q.Get(name)) }
	d := draft{
		Key: get("key"), Name: get("name"), Domain: get("domain"), Description: get("description"), Owner: get("owner"), AA: q.Has("aa"),
		Layer: get("layer"), UnitType: get("unit_type"), Share: get("slots"), Control: get("control"),
		Eligible: get("eligible"), Start: get("start"), End: get("end"), MaxUnits: get("max_units"), FixedHorizon: q.Has("fixed_horizon"),
		Planned: get("planned_units"), FollowUp: get("follow_up_hours"), Expected: get("expected_units"), Rate: get("rate"), Lift: get("lift"),
		More:   strings.TrimRight(strings.ReplaceAll(q.Get("more"), "\r\n", "\n"), " \n"), // leading lines are kept, because errors refer to line numbers
		Reason: get("reason"), AcceptBias: q.Has("accept_bias"), Tags: get("tags"), Significance: get("significance_level"),
		IsUnadjusted: q.Has("skip_variance_reduction"), KeepAttributes: get("keep_attributes"),
	}
	d.Version, _ = strconv.ParseInt(get("version"), 10, 64) // the API rejects an invalid version
	forEachRow(q, "treatments", "key", func(prefix string) {
		d.Treatments = append(d.Treatments, treatmentDraft{get(prefix + "key"), get(prefix + "name"), get(prefix + "weight"), get(prefix + "values"), q.Has(prefix + "emptied")})
	})
	forEachRow(q, "factors", "name", func(prefix string) {
		d.Factors = append(d.Factors, factorDraft{get(prefix + "name"), get(prefix + "levels")})
	})
	forEachRow(q, "requires", "experiment", func(prefix string) {
		d.Requires = append(d.Requires, requirementDraft{get(prefix + "experiment"), get(prefix + "treatments")})
	})
	forEachRow(q, "ramp", "at", func(prefix string) { d.Ramp = append(d.Ramp, rampStepDraft{get(prefix + "at"), get(prefix + "slots")}) })
	forEachRow(q, "metrics", "key", func(prefix string) {
		d.Metrics = append(d.Metrics, metricform.ReadDraft(q, prefix))
	})
	return d
}

// maxRows is one more than the API's longest list, so that the API reports a list that is too long.
const maxRows = 51

// forEachRow calls read for each submitted row of a list, with the prefix of the row's input names. It detects a row by
// requiredInput, the name of an input that every row has.
func forEachRow(q url.Values, list, requiredInput string, read func(prefix string)) {
	for i := range maxRows {
		prefix := fmt.Sprintf("%s[%d].", list, i)
		if !q.Has(prefix + requiredInput) {
			return
		}
		read(prefix)
	}
}

// handleRowButton handles a button that adds or removes a row. It returns false for any other button.
func (d *draft) handleRowButton(button string) bool {
	verb, index, _ := strings.Cut(button, " ")
	i, _ := strconv.Atoi(index) // 0 for a button without an index
	switch verb {
	case "add-treatment":
		d.Treatments = append(d.Treatments, treatmentDraft{Weight: "1"})
	case "add-factor":
		d.Factors = append(d.Factors, factorDraft{})
	case "add-requirement":
		d.Requires = append(d.Requires, requirementDraft{})
	case "add-step":
		d.Ramp = append(d.Ramp, rampStepDraft{})
	case "add-metric":
		d.Metrics = append(d.Metrics, metricform.Draft{Kind: string(experiment.MetricConversion), Role: metricform.RoleGoal})
	case "drop-treatment":
		d.Treatments = removeRow(d.Treatments, i)
		if control, _ := strconv.Atoi(d.Control); control >= i && control > 0 {
			d.Control = strconv.Itoa(control - 1)
		}
	case "drop-factor":
		d.Factors = removeRow(d.Factors, i)
	case "drop-requirement":
		d.Requires = removeRow(d.Requires, i)
	case "drop-step":
		d.Ramp = removeRow(d.Ramp, i)
	case "drop-metric":
		d.Metrics = removeRow(d.Metrics, i)
	default:
		return false
	}
	return true
}

// addedInput returns the first input of the row that a button has just added, or "" for any other button.
func (d *draft) addedInput(button string) string {
	return map[string]string{
		"add-treatment":   fmt.Sprintf("treatments[%d].name", len(d.Treatments)-1),
		"add-factor":      fmt.Sprintf("factors[%d].name", len(d.Factors)-1),
		"add-requirement": fmt.Sprintf("requires[%d].experiment", len(d.Requires)-1),
		"add-step":        fmt.Sprintf("ramp[%d].at", len(d.Ramp)-1),
		"add-metric":      fmt.Sprintf("metrics[%d].name", len(d.Metrics)-1),
	}[button]
}

// removeRow returns list without row i. It ignores an index that is out of range.
func removeRow[T any](list []T, i int) []T {
	if i < 0 || i >= len(list) {
		return list
	}
	return slices.Delete(list, i, i+1)
}

// rewrittenNumbers returns a warning for each parameter value that is stored as a number with other digits than the
// user typed, such as the version 1.10.
func (d *draft) rewrittenNumbers() (warnings []string) {
	var typed []string
	for _, t := range d.Treatments {
		for line := range strings.Lines(t.Values) {
			_, value, _ := forms.CutValue(line)
			typed = append(typed, value)
		}
	}
	slices.Sort(typed)
	for _, text := range slices.Compact(typed) {
		v := forms.ValueFrom(text)
		if _, isFloat := v.Any().(float64); isFloat && forms.ValueText(v) != text {
			warnings = append(warnings, fmt.Sprintf("%s is saved as the number %s. To keep it as text, write %s.", text, forms.ValueText(v), strconv.Quote(text)))
		}
	}
	return warnings
}
