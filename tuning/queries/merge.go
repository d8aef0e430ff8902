package queries

import (
	"cmp"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Found is a finding with the nodes that reported it.
type Found struct {
	Finding

	Nodes []pgcluster.NodeID `json:"nodes"`
}

// Merge combines the findings of several nodes, largest saving first. Calls and savings add up, because each node
// counts only the calls that it served.
func Merge(reports []Report) []Found {
	out := []Found{}
	for _, r := range reports {
		for _, f := range r.Findings {
			i := slices.IndexFunc(out, func(o Found) bool { return o.isSameAs(f) })
			if i < 0 {
				out = append(out, Found{Finding: f, Nodes: []pgcluster.NodeID{r.Node}})
				continue
			}
			o := &out[i]
			if calls := o.Calls + f.Calls; calls > 0 {
				o.Mean = (o.Calls*o.Mean + f.Calls*f.Mean) / calls
				o.Calls = calls
			}
			o.Saved += f.Saved
			if !slices.Contains(o.Nodes, r.Node) {
				o.Nodes = append(o.Nodes, r.Node)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b Found) int { return cmp.Compare(b.Saved, a.Saved) })
	return out
}

func (f Finding) isSameAs(o Finding) bool {
	sameObject := f.Route == o.Route && f.Database == o.Database && f.Table == o.Table && f.Index == o.Index
	return f.Kind == o.Kind && sameObject && f.Role == o.Role && f.Statement == o.Statement
}
