package content

import (
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// Names are what people call the treatments and metrics of an experiment.
type Names struct{ treatments, metrics map[string]string }

// NamesOf returns those of a definition. Where two are the same, their keys tell them apart.
func NamesOf(d experiment.Definition) Names {
	var treatments, metrics [][2]string
	for _, t := range d.Treatments {
		treatments = append(treatments, [2]string{t.Key, t.Title()})
	}
	for _, m := range d.Metrics {
		metrics = append(metrics, [2]string{m.Key, m.Title()})
	}
	return Names{distinct(treatments), distinct(metrics)}
}

func distinct(all [][2]string) map[string]string {
	out := map[string]string{}
	for _, one := range all {
		key, name := one[0], one[1]
		if name == key {
			continue
		}
		if out[key] = name; slices.ContainsFunc(all, func(o [2]string) bool { return o[0] != key && o[1] == name }) {
			out[key] += " (" + key + ")"
		}
	}
	return out
}

// Treatment returns the name of the one with a key, or else the key.
func (n Names) Treatment(key string) string { return nameOf(n.treatments, key) }

// Metric returns the name of the one with a key, or else the key.
func (n Names) Metric(key string) string { return nameOf(n.metrics, key) }

func nameOf(names map[string]string, key string) string {
	if name, ok := names[key]; ok {
		return name
	}
	return key
}

// Put writes the names into r in the place of keys, also in its answer, unless that is of an A/A
// test. Its winner and each DefinedAs keep their keys.
func (n Names) Put(r *Report) {
	if len(n.treatments)+len(n.metrics) == 0 {
		return
	}
	answer, _ := Decide(*r)
	quoted, unquoted := Names{map[string]string{}, n.metrics}, Names{treatments: map[string]string{}}
	for key, name := range n.treatments { // a sentence has to show where such a name ends
		quoted.treatments[key], unquoted.treatments["“"+name+"”"] = "“"+name+"”", name
	}
	quoted.putInto(r.Treatments, r.Metrics)
	if r.Checks != nil {
		r.Checks.Metric = n.Metric(r.Checks.Metric)
	}
	if r.Answer == answer {
		r.Answer, _ = Decide(*r)
		r.Warnings = Warn(*r)
	}
	unquoted.putInto(r.Treatments, r.Metrics)
	for _, s := range r.Segments {
		n.putInto(s.Treatments, s.Metrics)
	}
	for _, d := range r.Days {
		n.putInto(nil, d.Metrics)
	}
	for i, d := range r.Differing {
		r.Differing[i].Metric, r.Differing[i].Treatment = n.Metric(d.Metric), n.Treatment(d.Treatment)
	}
}

func (n Names) putInto(treatments []Treatment, metrics []Metric) {
	for i, t := range treatments {
		treatments[i].Treatment = n.Treatment(t.Treatment)
	}
	for i, m := range metrics {
		metrics[i].Metric = n.Metric(m.Metric)
		for _, in := range m.Currencies() {
			for j, r := range in.Results {
				in.Results[j].Treatment = n.Treatment(r.Treatment)
			}
		}
	}
}
