package tuning

import "fmt"

// Limits for parallel workers.
const (
	defaultWorkers        = 8 // PostgreSQL's default for max_worker_processes and max_parallel_workers
	maxMaintenanceWorkers = 4 // more workers do not build an index faster
)

// parallelRules lets long statements use several CPUs. Short statements do not benefit from parallel workers.
func parallelRules(s ruleInput) []proposal {
	reason := fmt.Sprintf("with %d CPUs, one parallel query must not starve the other statements", s.CPUs)
	if s.workload == Analysis {
		reason = fmt.Sprintf("a long statement may use half of the %d CPUs", s.CPUs)
	}
	out := []proposal{{"max_parallel_workers_per_gather", number(s.workersPerGather()), "p99", reason, "pgtune", Heuristic}}
	if s.parallelWorkers() == 0 {
		return out
	}
	out = append(out, proposal{
		"max_parallel_workers", atLeast(number(float64(s.parallelWorkers()))), "p95",
		fmt.Sprintf("all parallel queries together may use all %d CPUs", s.CPUs), "pgtune", Heuristic,
	}, proposal{
		"max_parallel_maintenance_workers", atLeast(number(float64(min(maxMaintenanceWorkers, s.CPUs/2)))), "",
		"an index build can use several CPUs", "pgtune", Heuristic,
	})
	if s.parallelWorkers() < defaultWorkers {
		return out // The gain is not worth a restart.
	}
	return append(out, proposal{
		"max_worker_processes", atLeast(number(float64(s.parallelWorkers() + defaultWorkers))), "p95",
		fmt.Sprintf("this limit must cover %d parallel query workers, plus the workers of logical replication and extensions", s.parallelWorkers()),
		"PostgreSQL's manual, 20.4.6", Documented,
	})
}

// parallelWorkers returns the desired total number of parallel workers, which is one per CPU. For the Transactions workload and for
// hosts with few CPUs it returns 0, which means that no total is proposed.
func (s ruleInput) parallelWorkers() int {
	const minCPUs = 4
	if s.workload == Transactions || s.CPUs < minCPUs {
		return 0
	}
	return s.CPUs
}

// workersPerGather returns the number of parallel workers that one statement may use.
func (s ruleInput) workersPerGather() float64 {
	const minCPUs, cpusPerWorker, maxMixedWorkers, maxTransactionWorkers = 4, 4, 4, 2
	switch {
	case s.workload == Analysis:
		return float64(s.CPUs / 2)
	case s.CPUs < minCPUs:
		return 0
	case s.workload == Mixed:
		return float64(min(maxMixedWorkers, (s.CPUs+1)/2)) //nolint:mnd // half of the CPUs
	}
	return float64(min(maxTransactionWorkers, s.CPUs/cpusPerWorker))
}
