package tuning

func plannerRules(s ruleInput) []proposal {
	out := []proposal{{
		"default_statistics_target", number(s.statisticsTarget()), "p99",
		"a larger statistics sample gives better query plans, but makes planning slower", "pgtune", Heuristic,
	}}
	out = append(out, parallelRules(s)...)
	if s.workload != Analysis {
		out = append(out, proposal{
			"jit", word("off"), "p99",
			"JIT compilation costs more than it saves in short statements, and is triggered when the planner overestimates their cost",
			"pgtune, timescaledb-tune", Documented,
		})
	}
	if !s.allDiskKindsKnown() {
		return out // The remaining rules depend on the kind of disk.
	}
	cost, ioConcurrency, reason := 1.1, 200.0, "all data is on SSDs, where random reads are as fast as sequential reads"
	if s.hasRotatingDisk() {
		cost, ioConcurrency, reason = 4, 2, "some data is on rotating disks, where random reads are slow"
	}
	return append(out,
		proposal{"random_page_cost", number(cost), "p95", reason, "PostgreSQL's manual, 20.7", Documented},
		proposal{"effective_io_concurrency", number(ioConcurrency), "p95", reason, "PostgreSQL's manual, 20.4", Documented},
	)
}

// allDiskKindsKnown reports whether the kind of every disk is known.
func (s ruleInput) allDiskKindsKnown() bool {
	for _, d := range s.Disks {
		if d.Kind == DiskUnknown {
			return false
		}
	}
	return len(s.Disks) > 0
}

// statisticsTarget returns the default_statistics_target for the workload.
func (s ruleInput) statisticsTarget() float64 {
	switch s.workload {
	case Transactions:
		return 100
	case Mixed:
		return 200
	case Analysis:
	}
	return 500
}
