package promotion

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// reviewWeights makes two changes of the traffic split a conflict, even if they change different treatments. Merging the weights one by one
// would give a split that neither side has chosen. A withdrawal is no change of the split.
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
	base, cluster, file := describeSplit(*o.Base, keys), describeSplit(*o.Cluster, keys), describeSplit(o.File, keys)
	if cluster == base || file == base || cluster == file {
		return m
	}
	preferred := *o.Cluster
	if prefer == PreferFile {
		preferred = o.File
	}
	for _, key := range keys {
		findTreatment(*m.Definition, key).Weight = findTreatment(preferred, key).Weight
	}
	conflict := Divergence{Part: "the traffic split", Cluster: cluster, File: file, IsConflict: true}
	for _, v := range slices.Backward(o.History) {
		if describeSplit(v.Definition, keys) != cluster {
			break
		}
		conflict.Change = v.Change
	}
	m.Divergences = append(m.Divergences, conflict)
	return m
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
