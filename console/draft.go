package console

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// draft is a form about an experiment, as people have filled it in. Its fields are called as
// in the API, so that a message of the API finds the one that it is about.
type draft struct {
	Key, Name, Description, Owner string
	Layer                         string // "" for one of its own
	UnitType, Domain              string // of that
	Share                         string // of the layer's units, in percent
	Treatments                    []armDraft
	Control                       string // index of a treatment
	Factors                       []factorDraft
	AA                            bool
	Metrics                       []metricDraft
	Eligible                      string
	Requires                      []requirementDraft
	Start, End                    string // in the viewer's zone
	Ramp                          []stepDraft
	MaxUnits                      string
	Planned, Expected             string // units
	Rate, Lift                    string // in percent, for a proposal of Planned
	FixedHorizon                  bool
	More                          string // what has no field of its own, as YAML

	Version    int64 // that is changed; 0 for a new one
	Reason     string
	AcceptBias bool
}

type armDraft struct {
	Key, Name, Weight, Values string
	Emptied                   bool
}

type factorDraft struct{ Name, Levels string } // a level a line

type requirementDraft struct{ Experiment, Treatments string }

// stepDraft is one of a ramp, with its share of the layer's units in percent.
type stepDraft struct{ At, Share string }

// newDraft is what somebody begins with who has never made an experiment.
func newDraft(shared ...experiment.SharedMetric) draft {
	d := draft{
		UnitType: "user", Share: "100", Control: "0",
		Treatments: []armDraft{{Name: "old", Weight: "1"}, {Name: "new", Weight: "1"}},
	}
	if !slices.ContainsFunc(shared, func(s experiment.SharedMetric) bool { return s.Default && (s.IsGoal() || s.Key == "buyers") }) {
		d.Metrics = []metricDraft{{Name: "buyers", Kind: string(experiment.MetricConversion), Event: experiment.EventPurchase, Role: roleGoal}}
	}
	return d
}

// copyOf is a new experiment like e. Its dates, what was withdrawn and how another system drew
// are of the past of that one.
func copyOf(e client.Experiment, zone *time.Location, s surroundings) draft {
	e.Start, e.End, e.Ramp, e.Version = nil, nil, nil, 0
	d := draftOf(e, zone)
	d.Key, d.Name = "", "Copy of "+e.Title()
	for i, t := range d.Treatments {
		if t.Weight == "0" {
			d.Treatments[i].Weight, d.Treatments[i].Emptied = strconv.Itoa(slices.MaxFunc(e.Treatments, byWeight).Weight), false
		}
	}
	for i, m := range d.Metrics { // one that is shared no longer is the copy's own
		d.Metrics[i].Shared = m.Shared && slices.ContainsFunc(s.shared, func(o experiment.SharedMetric) bool { return o.Key == m.Key })
	}
	layer := s.layer(e.Layer)
	d.UnitType, d.Domain = layer.UnitType, layer.Domain
	if slotsIn(freeIn(e.Layer, "", s.all)) < slotsIn(e.Slots) {
		d.Layer = ""
	}
	return d
}

func byWeight(a, b experiment.Treatment) int {
	return a.Weight - b.Weight
}

// draftOf is an experiment as a form.
func draftOf(e client.Experiment, zone *time.Location) draft {
	d := draft{
		Key: e.Key, Name: e.Name, Description: e.Description, Owner: e.Owner, Layer: e.Layer, Share: shareText(slotsIn(e.Slots)), Eligible: e.Eligible, AA: e.AA,
		Start: localTime(e.Start, zone), End: localTime(e.End, zone), FixedHorizon: e.FixedHorizon, Version: e.Version,
	}
	if e.PlannedUnits > 0 {
		d.Planned = strconv.FormatInt(e.PlannedUnits, 10)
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
		d.Treatments = append(d.Treatments, armDraftOf(t))
	}
	for _, f := range e.Factors {
		d.Factors = append(d.Factors, factorDraft{f.Name, levelsText(f.Levels)})
	}
	for _, r := range e.Requires {
		d.Requires = append(d.Requires, requirementDraft{r.Experiment, strings.Join(r.Treatments, ", ")})
	}
	for _, step := range e.Ramp {
		d.Ramp = append(d.Ramp, stepDraft{localTime(&step.At, zone), shareText(step.Slots)})
	}
	for _, m := range e.Metrics {
		d.Metrics = append(d.Metrics, metricDraftOf(m))
	}
	return d
}

func armDraftOf(t experiment.Treatment) armDraft {
	return armDraft{t.Key, t.Name, strconv.Itoa(t.Weight), valuesText(t.Values), t.Emptied}
}

// readDraft reads a form as it was sent.
func readDraft(q url.Values) draft {
	get := func(name string) string { return tidied(q.Get(name)) }
	d := draft{
		Key: get("key"), Name: get("name"), Domain: get("domain"), Description: get("description"), Owner: get("owner"), AA: q.Has("aa"), Layer: get("layer"), UnitType: get("unit_type"), Share: get("slots"), Control: get("control"),
		Eligible: get("eligible"), Start: get("start"), End: get("end"), MaxUnits: get("max_units"), FixedHorizon: q.Has("fixed_horizon"),
		Planned: get("planned_units"), Expected: get("expected_units"), Rate: get("rate"), Lift: get("lift"),
		More:   strings.TrimRight(strings.ReplaceAll(q.Get("more"), "\r\n", "\n"), " \n"), // its lines are counted
		Reason: get("reason"), AcceptBias: q.Has("accept_bias"),
	}
	d.Version, _ = strconv.ParseInt(get("version"), 10, 64) // the API refuses what is no version
	rows(q, "treatments", "key", func(at string) {
		d.Treatments = append(d.Treatments, armDraft{get(at + "key"), get(at + "name"), get(at + "weight"), get(at + "values"), q.Has(at + "emptied")})
	})
	rows(q, "factors", "name", func(at string) { d.Factors = append(d.Factors, factorDraft{get(at + "name"), get(at + "levels")}) })
	rows(q, "requires", "experiment", func(at string) {
		d.Requires = append(d.Requires, requirementDraft{get(at + "experiment"), get(at + "treatments")})
	})
	rows(q, "ramp", "at", func(at string) { d.Ramp = append(d.Ramp, stepDraft{get(at + "at"), get(at + "slots")}) })
	rows(q, "metrics", "key", func(at string) {
		d.Metrics = append(d.Metrics, readMetricDraft(q, at))
	})
	return d
}

// maxRows is as many as the API takes of any list, and one more for it to refuse.
const maxRows = 51

// rows calls read for each row of a list that was sent, with what the names of its fields
// begin with. Every row has the field first.
func rows(q url.Values, list, first string, read func(at string)) {
	for i := range maxRows {
		at := fmt.Sprintf("%s[%d].", list, i)
		if !q.Has(at + first) {
			return
		}
		read(at)
	}
}

// shape carries out a button that adds or takes a row, and reports whether it was one.
func (d *draft) shape(button string) bool {
	verb, at, _ := strings.Cut(button, " ")
	i, _ := strconv.Atoi(at) // 0 for a button that needs none
	switch verb {
	case "add-treatment":
		d.Treatments = append(d.Treatments, armDraft{Weight: "1"})
	case "add-factor":
		d.Factors = append(d.Factors, factorDraft{})
	case "add-requirement":
		d.Requires = append(d.Requires, requirementDraft{})
	case "add-step":
		d.Ramp = append(d.Ramp, stepDraft{})
	case "add-metric":
		d.Metrics = append(d.Metrics, metricDraft{Kind: string(experiment.MetricConversion), Role: roleGoal})
	case "drop-treatment":
		d.Treatments = drop(d.Treatments, i)
		if control, _ := strconv.Atoi(d.Control); control >= i && control > 0 {
			d.Control = strconv.Itoa(control - 1)
		}
	case "drop-factor":
		d.Factors = drop(d.Factors, i)
	case "drop-requirement":
		d.Requires = drop(d.Requires, i)
	case "drop-step":
		d.Ramp = drop(d.Ramp, i)
	case "drop-metric":
		d.Metrics = drop(d.Metrics, i)
	default:
		return false
	}
	return true
}

// drop returns list without the row i, if there is one.
func drop[T any](list []T, i int) []T {
	if i < 0 || i >= len(list) {
		return list
	}
	return slices.Delete(list, i, i+1)
}
