package promotion

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// reviewWeights makes two changes of the traffic split a conflict, even if they change different treatments. Merging the weights one by one
// would give a split that neither side has chosen. A new treatment is a change of the split, but a withdrawal is not.
func reviewWeights(o Object[wire.DeclaredExperiment], m Merged[wire.DeclaredExperiment], prefer Side) Merged[wire.DeclaredExperiment] {
	if o.Base == nil {
		return m
	}
	var keys []string
	for _, t := range o.Base.Treatments {
		cluster, file := findTreatment(*o.Cluster, t.Key), findTreatment(o.File, t.Key)
		if cluster != nil && file != nil && !cluster.Emptied && !file.Emptied {
			keys = append(keys, t.Key)
		}
	}
	clusterKeys := slices.Concat(keys, listAddedTreatments(*o.Cluster, *o.Base, o.File))
	fileKeys := slices.Concat(keys, listAddedTreatments(o.File, *o.Base, *o.Cluster))
	base, cluster, file := describeSplit(*o.Base, keys), describeSplit(*o.Cluster, clusterKeys), describeSplit(o.File, fileKeys)
	if cluster == base || file == base || cluster == file {
		return m
	}
	preferred := *o.Cluster
	if prefer == PreferFile {
		preferred = o.File
	}
	for _, key := range slices.Concat(clusterKeys, fileKeys) {
		if t := findTreatment(*m.Definition, key); t != nil { // A treatment that the preferred side lacks gets no new units.
			t.Weight = cmp.Or(findTreatment(preferred, key), &experiment.Treatment{}).Weight
		}
	}
	conflict := Divergence{Part: "the traffic split", Cluster: cluster, File: file, IsConflict: true}
	for _, v := range slices.Backward(o.History) {
		if describeSplit(v.Definition, clusterKeys) != cluster {
			break
		}
		conflict.Change = v.Change
	}
	m.Divergences = append(m.Divergences, conflict)
	return m
}

// listAddedTreatments returns the keys of the treatments of e that get new units, and that neither base nor other has.
func listAddedTreatments(e, base, other wire.DeclaredExperiment) (keys []string) {
	for _, t := range e.Treatments {
		if t.Weight > 0 && findTreatment(base, t.Key) == nil && findTreatment(other, t.Key) == nil {
			keys = append(keys, t.Key)
		}
	}
	return keys
}

func findTreatment(e wire.DeclaredExperiment, key string) *experiment.Treatment {
	if i := slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Key == key }); i >= 0 {
		return &e.Treatments[i]
	}
	return nil
}

func describeSplit(e wire.DeclaredExperiment, keys []string) string {
	var parts []string
	for _, key := range keys {
		if t := findTreatment(e, key); t != nil {
			parts = append(parts, fmt.Sprint(key, " ", t.Weight))
		}
	}
	return strings.Join(parts, ", ")
}
