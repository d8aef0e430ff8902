package promotion

import (
	"encoding/json"
	"regexp"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/applyplan"
)

// findNewUsers returns, by object, one definition of the request that has begun to refer to the object since the last apply.
func (m *setMerger) findNewUsers() map[string]string {
	users := map[string]string{}
	add := func(kind, key string, definition any) {
		object := kind + " " + key
		text, _ := json.Marshal(definition) //nolint:errchkjson,nolintlint // the definition was decoded from JSON
		earlier := listReferences(kind, m.findRecord(object).Applied)
		for _, name := range listReferences(kind, string(text)) {
			if !slices.Contains(earlier, name) {
				users[name] = object
			}
		}
	}
	for _, g := range m.Segments {
		add(applyplan.KindSegment, g.Key, g)
	}
	for _, f := range m.Flags {
		add(applyplan.KindFlag, f.Key, f)
	}
	for _, e := range m.Experiments {
		add(applyplan.KindExperiment, e.Key, e)
	}
	return users
}

// segmentCall matches the use of a segment in a targeting rule within JSON.
var segmentCall = regexp.MustCompile(`segment *\( *\\?["']([^"'\\]+)`)

// listReferences returns the names of the objects that a definition in JSON needs.
func listReferences(kind, text string) (names []string) {
	for _, match := range segmentCall.FindAllStringSubmatch(text, -1) {
		names = append(names, applyplan.KindSegment+" "+match[1])
	}
	if kind != applyplan.KindExperiment {
		return names
	}
	e := experiment.Experiment{Definition: decode[experiment.Definition](text)}
	for _, key := range e.ListFlagNames() {
		names = append(names, applyplan.KindFlag+" "+key)
	}
	for _, metric := range e.Metrics {
		if metric.Shared {
			names = append(names, applyplan.KindMetric+" "+metric.Key)
		}
	}
	for _, r := range e.Requires {
		names = append(names, applyplan.KindExperiment+" "+r.Experiment)
	}
	return names
}

// keepDeletions leaves an object as it is in the cluster if the merged definition needs an object that stays deleted. An experiment can do
// without its flag.
func keepDeletions[T any](m *setMerger, s subject[T], o Object[T], merged Merged[T]) Merged[T] {
	if merged.Definition == nil {
		if o.NewUser != "" && s.kind != applyplan.KindFlag {
			m.deleted[s.name()] = o.Deletion
		}
		return merged
	}
	text, _ := json.Marshal(merged.Definition) //nolint:errchkjson,nolintlint // the definition was decoded from JSON
	for _, name := range listReferences(s.kind, string(text)) {
		if deletion, ok := m.deleted[name]; ok {
			d := Divergence{Change: deletion, Cluster: "the " + name + " is deleted", File: "needs the " + name}
			return Merged[T]{Definition: o.Cluster, Divergences: []Divergence{d}}
		}
	}
	return merged
}
