package content

import (
	"regexp"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// Names maps the keys of an experiment's treatments and metrics to their display names.
type Names struct{ treatments, metrics map[string]string }

// NamesOf returns the display names of a definition. Duplicate names are disambiguated by appending the key.
func NamesOf(d experiment.Definition) Names {
	var treatments, metrics [][2]string
	for _, t := range d.Treatments {
		treatments = append(treatments, [2]string{t.Key, t.Title()})
	}
	for _, m := range d.Metrics {
		metrics = append(metrics, [2]string{m.Key, m.Title()})
	}
	return Names{uniqueNames(treatments), uniqueNames(metrics)}
}

// uniqueNames maps keys to display names, given pairs of a key and a name. It omits names that equal their keys.
func uniqueNames(pairs [][2]string) map[string]string {
	out := map[string]string{}
	for _, pair := range pairs {
		key, name := pair[0], pair[1]
		if name == key {
			continue
		}
		if out[key] = name; slices.ContainsFunc(pairs, func(o [2]string) bool { return o[0] != key && o[1] == name }) {
			out[key] += " (" + key + ")"
		}
	}
	return out
}

// Treatment returns a treatment's display name, or the key if the treatment has no name.
func (n Names) Treatment(key string) string { return nameOf(n.treatments, key) }

// Metric returns a metric's display name, or the key if the metric has no name.
func (n Names) Metric(key string) string { return nameOf(n.metrics, key) }

// harmInReason matches a guardrail violation in the reason that xpd stores when it pauses an experiment. The wording
// is that of autopause.Harm.String.
var harmInReason = regexp.MustCompile(`(\S+) is worse in (\S+) than in the control`)

// Reason replaces the keys with display names in the reason that xpd stored when it paused an experiment. The stored
// reason must keep its keys, because xpd parses the guardrail violations from it.
func (n Names) Reason(stored string) string {
	return harmInReason.ReplaceAllStringFunc(stored, func(harm string) string {
		keys := harmInReason.FindStringSubmatch(harm)
		return n.Metric(keys[1]) + " is worse in " + n.Treatment(keys[2]) + " than in the control"
	})
}

func nameOf(names map[string]string, key string) string {
	if name, ok := names[key]; ok {
		return name
	}
	return key
}

// Put replaces the keys in r with display names. It also regenerates the conclusion (r.Answer), unless r is the report of an A/A test.
// r.Winner, r.VerdictChange, the baseline treatment and the metrics' definitions (DefinedAs) keep their keys.
func (n Names) Put(r *Report) {
	if len(n.treatments)+len(n.metrics) == 0 {
		return
	}
	answer, _ := Decide(*r)
	quoted, unquoted := Names{map[string]string{}, n.metrics}, Names{treatments: map[string]string{}}
	for key, name := range n.treatments { // quote the names, so that their ends are clear inside a sentence
		quoted.treatments[key], unquoted.treatments["“"+name+"”"] = "“"+name+"”", name
	}
	quoted.replaceKeys(r.Treatments, r.Metrics)
	for i, p := range r.Withdrawals {
		r.Withdrawals[i].Treatment = quoted.Treatment(p.Treatment)
	}
	if r.Checks != nil {
		r.Checks.Metric = n.Metric(r.Checks.Metric)
	}
	if r.Answer == answer {
		r.Answer, _ = Decide(*r)
		named := *r
		named.VerdictChange = quoted.renameVerdicts(r.VerdictChange)
		r.Warnings = Warn(named)
	}
	unquoted.replaceKeys(r.Treatments, r.Metrics)
	if b := r.AgainstBaseline; b != nil {
		n.replaceKeys(nil, b.Metrics)
	}
	for _, s := range r.Segments {
		n.replaceKeys(s.Treatments, s.Metrics)
	}
	for _, a := range r.Analyses {
		n.replaceKeys(nil, a.Metrics)
	}
	for _, d := range r.Days {
		n.replaceKeys(nil, d.Metrics)
	}
	for i, d := range r.Differing {
		r.Differing[i].Metric, r.Differing[i].Treatment = n.Metric(d.Metric), n.Treatment(d.Treatment)
	}
}

func (n Names) replaceKeys(treatments []Treatment, metrics []Metric) {
	for i, t := range treatments {
		treatments[i].Treatment = n.Treatment(t.Treatment)
	}
	for i, m := range metrics {
		metrics[i].Metric = n.Metric(m.Metric)
		for j, h := range m.HeadToHead {
			m.HeadToHead[j].Treatment, m.HeadToHead[j].Against = n.Treatment(h.Treatment), n.Treatment(h.Against)
		}
		for _, in := range m.Currencies() {
			for j, r := range in.Results {
				in.Results[j].Treatment = n.Treatment(r.Treatment)
			}
		}
	}
}
