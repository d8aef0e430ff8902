package tuning

func planner(s subject) []proposal {
	out := []proposal{{
		"default_statistics_target", number(s.statistics()), "p99",
		"more samples make better plans, and planning takes longer", "pgtune", Heuristic,
	}}
	out = append(out, parallel(s)...)
	if s.load != Analysis {
		out = append(out, proposal{
			"jit", word("off"), "p99",
			"JIT compilation costs more than it saves in short statements, and begins when the planner overrates one", "pgtune, timescaledb-tune", Documented,
		})
	}
	if !s.known() {
		return out // what a disk is decides on the rest
	}
	cost, ahead, why := 1.1, 200.0, "no data are on rotating disks: random reads are as fast as sequential ones"
	if s.rotates() {
		cost, ahead, why = 4, 2, "some data are on rotating disks, where random reads are slow"
	}
	return append(out,
		proposal{"random_page_cost", number(cost), "p95", why, "PostgreSQL's manual, 20.7", Documented},
		proposal{"effective_io_concurrency", number(ahead), "p95", why, "PostgreSQL's manual, 20.4", Documented},
	)
}

// known reports whether it is known of every disk what it is.
func (s subject) known() bool {
	for _, d := range s.Disks {
		if d.Kind == DiskUnknown {
			return false
		}
	}
	return len(s.Disks) > 0
}

func (s subject) statistics() float64 {
	switch s.load {
	case Transactions:
		return 100
	case Mixed:
		return 200
	case Analysis:
	}
	return 500
}
