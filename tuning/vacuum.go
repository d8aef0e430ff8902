package tuning

import (
	"fmt"
	"time"
)

func vacuumRules(s ruleInput) []proposal {
	dead, changed, naptime := 0.1, 0.05, 30*time.Second // dead and changed are shares of a table's rows.
	if s.workload == Transactions {
		dead, changed, naptime = 0.05, 0.02, 15*time.Second
	}
	const costPerCPU, minCost, maxCost = 200, 600, 6000
	cost := min(max(costPerCPU*s.CPUs, minCost), maxCost)
	return []proposal{
		{"autovacuum_naptime", duration(naptime), "p99", "autovacuum checks more often for tables that need vacuuming", "timescaledb-tune", Heuristic},
		{
			"autovacuum_vacuum_scale_factor", number(dead), "p99",
			fmt.Sprintf("a table is vacuumed when %g %% of its rows are dead tuples, which slow down every scan", dead*100), //nolint:mnd // per cent
			"autobase, pigsty", Heuristic,
		},
		{
			"autovacuum_analyze_scale_factor", number(changed), "p99",
			fmt.Sprintf("a table's planner statistics are refreshed when %g %% of its rows have changed", changed*100), //nolint:mnd // per cent
			"autobase, pigsty", Heuristic,
		},
		{
			"autovacuum_vacuum_insert_scale_factor", number(0.1), "p95", //nolint:mnd // the rule itself
			"insert-only tables are vacuumed too, which allows index-only scans", "autobase", Heuristic,
		},
		{
			"autovacuum_vacuum_cost_limit", number(float64(cost)), "p99",
			fmt.Sprintf("lets autovacuum keep up with the writes of a host with %d CPUs", s.CPUs), "PostgreSQL's manual, 20.10", Heuristic,
		},
	}
}
