package tuning

import "fmt"

// Limits for parallel workers.
const (
	defaultWorkers        = 8 // PostgreSQL's default for max_worker_processes and max_parallel_workers
	maxMaintenanceWorkers = 4 // more workers do not build an index faster
)

// parallelRules lets long statements use several CPUs. Short statements do not benefit from parallel workers.
func parallelRules(s ruleInput) []proposal {
	why := fmt.Sprintf("of %d processors one statement must not take those of the others", s.CPUs)
	if s.workload == Analysis {
		why = fmt.Sprintf("a long statement may use half of the %d processors", s.CPUs)
	}
	out := []proposal{{"max_parallel_workers_per_gather", number(s.workersPerGather()), "p99", why, "pgtune", Heuristic}}
	if s.parallelWorkers() == 0 {
		return out
	}
	out = append(out, proposal{
		"max_parallel_workers", atLeast(number(float64(s.parallelWorkers()))), "p95",
		fmt.Sprintf("all statements together may keep the %d processors busy", s.CPUs), "pgtune", Heuristic,
	}, proposal{
		"max_parallel_maintenance_workers", atLeast(number(float64(min(maxMaintenanceWorkers, s.CPUs/2)))), "",
		"an index is built by several processors", "pgtune", Heuristic,
	})
	if s.parallelWorkers() < defaultWorkers {
		return out // The gain is not worth a restart.
	}
	return append(out, proposal{
		"max_worker_processes", atLeast(number(float64(s.parallelWorkers() + defaultWorkers))), "p95",
		fmt.Sprintf("the %d helpers of statements are taken from these, and so are the workers of logical replication and extensions", s.parallelWorkers()),
		"PostgreSQL's manual, 20.4.6", Documented,
	})
}

// parallelWorkers returns the desired total number of parallel workers, or 0 if the current number is enough.
func (s ruleInput) parallelWorkers() int {
	const few = 4
	if s.workload == Transactions || s.CPUs < few {
		return 0
	}
	return s.CPUs
}

// workersPerGather returns the number of parallel workers that one statement may use.
func (s ruleInput) workersPerGather() float64 {
	const few, most = 4, 2
	switch {
	case s.workload == Analysis:
		return float64(s.CPUs / 2)
	case s.CPUs < few:
		return 0
	case s.workload == Mixed:
		return float64(min(few, (s.CPUs+1)/2)) //nolint:mnd // half of the CPUs
	}
	return float64(min(most, s.CPUs/few))
}
