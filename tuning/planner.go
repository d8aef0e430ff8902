package tuning

func plannerRules(s ruleInput) []proposal {
	out := []proposal{{
		"default_statistics_target", number(s.statisticsTarget()), "p99",
		"more samples make better plans, and planning takes longer", "pgtune", Heuristic,
	}}
	out = append(out, parallelRules(s)...)
	if s.workload != Analysis {
		out = append(out, proposal{
			"jit", word("off"), "p99",
			"JIT compilation costs more than it saves in short statements, and begins when the planner overrates one", "pgtune, timescaledb-tune", Documented,
		})
	}
	if !s.allDiskKindsKnown() {
		return out // The remaining rules depend on the kind of disk.
	}
	cost, ioConcurrency, why := 1.1, 200.0, "no data are on rotating disks: random reads are as fast as sequential ones"
	if s.hasRotatingDisk() {
		cost, ioConcurrency, why = 4, 2, "some data are on rotating disks, where random reads are slow"
	}
	return append(out,
		proposal{"random_page_cost", number(cost), "p95", why, "PostgreSQL's manual, 20.7", Documented},
		proposal{"effective_io_concurrency", number(ioConcurrency), "p95", why, "PostgreSQL's manual, 20.4", Documented},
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
