package speed

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

func (r *Report) formatEdgeRuns() (title string, rows []string) {
	if r.Edge == nil {
		return "", nil
	}
	rows = []string{"cluster\tedge: p50\tp99\tp99.9\tempty: p50\tp99\tp99.9\tp99.9 difference\tby a node\t"}
	var conditions []string
	met, all := map[string]int{}, map[string]int{}
	for _, run := range r.Edge.Runs {
		if all[run.Condition]++; all[run.Condition] == 1 {
			conditions = append(conditions, run.Condition)
		}
		if run.Above() <= edgeGoal {
			met[run.Condition]++
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%d\t%s", run.Condition, percentiles(run.XPD), percentiles(run.Empty), run.Above(), run.ByNode, run.Note))
	}
	for i, name := range conditions {
		conditions[i] = fmt.Sprintf("%d of %d runs (%s)", met[name], all[name], name)
	}
	cpus := "the cluster has half of the CPUs, and the edge and the load generator have the other half"
	if r.Edge.SharedCPUs {
		cpus = "all processes share the CPUs"
	}
	return fmt.Sprintf("xpd edge compared with as many empty requests, at %s; %s.\nThe p99.9 difference was at most %s ms in %s",
		r.describeLoad(), cpus, edgeGoal, strings.Join(conditions, ", ")), rows
}

func (r *Report) formatEdgeThroughput() (title string, rows []string) {
	if r.Edge == nil {
		return "", nil
	}
	rows = []string{"\tmedian\tslowest round\tfastest round"}
	for _, t := range r.Edge.Throughput {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s",
			t.Name, words.Count(int(median(t.Rounds))), words.Count(int(slices.Min(t.Rounds))), words.Count(int(slices.Max(t.Rounds)))))
	}
	return "Maximum requests per second for returning units", rows
}

func (r *Report) formatEdgeMemory() (title string, rows []string) {
	if r.Edge == nil || r.Edge.Memory == nil {
		return "", nil
	}
	m := r.Edge.Memory
	return "Memory of xpd edge (target: under 100 MB with a million users)", []string{
		"distinct users\texposures\tpeak resident memory\tnew users stored per second",
		fmt.Sprintf("%s\t%s\t%.1f MB\t%s", words.Count(m.Users), words.Count(m.Exposures), float64(m.Peak)/1e6, words.Count(int(m.PerSecond))),
	}
}
