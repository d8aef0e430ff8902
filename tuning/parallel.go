package tuning

import "fmt"

// What PostgreSQL has by default.
const (
	usualWorkers     = 8 // max_worker_processes and max_parallel_workers
	maintenanceLimit = 4 // more helpers make an index no faster
)

// parallel lets long statements use the processors. Short ones gain nothing by more helpers.
func parallel(s subject) []proposal {
	why := fmt.Sprintf("of %d processors one statement must not take those of the others", s.CPUs)
	if s.load == Analysis {
		why = fmt.Sprintf("a long statement may use half of the %d processors", s.CPUs)
	}
	out := []proposal{{"max_parallel_workers_per_gather", number(s.perGather()), "p99", why, "pgtune", Heuristic}}
	if s.helpers() == 0 {
		return out
	}
	out = append(out, proposal{
		"max_parallel_workers", atLeast(number(float64(s.helpers()))), "p95",
		fmt.Sprintf("all statements together may keep the %d processors busy", s.CPUs), "pgtune", Heuristic,
	}, proposal{
		"max_parallel_maintenance_workers", atLeast(number(float64(min(maintenanceLimit, s.CPUs/2)))), "",
		"an index is built by several processors", "pgtune", Heuristic,
	})
	if s.helpers() < usualWorkers {
		return out // not worth a restart
	}
	return append(out, proposal{
		"max_worker_processes", atLeast(number(float64(s.helpers() + usualWorkers))), "p95",
		fmt.Sprintf("the %d helpers of statements are taken from these, and so are the workers of logical replication and extensions", s.helpers()),
		"PostgreSQL's manual, 20.4.6", Documented,
	})
}

// helpers returns how many processes should be able to help statements at one time; 0: as many as
// there are will do.
func (s subject) helpers() int {
	const few = 4
	if s.load == Transactions || s.CPUs < few {
		return 0
	}
	return s.CPUs
}

// perGather returns how many helpers one statement may have.
func (s subject) perGather() float64 {
	const few, most = 4, 2
	switch {
	case s.load == Analysis:
		return float64(s.CPUs / 2)
	case s.CPUs < few:
		return 0
	case s.load == Mixed:
		return float64(min(few, (s.CPUs+1)/2)) //nolint:mnd // half of them
	}
	return float64(min(most, s.CPUs/few))
}
