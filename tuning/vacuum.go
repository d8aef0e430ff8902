package tuning

import (
	"fmt"
	"time"
)

func vacuumRules(s ruleInput) []proposal {
	dead, changed, naptime := 0.1, 0.05, 30*time.Second
	if s.workload == Transactions {
		dead, changed, naptime = 0.05, 0.02, 15*time.Second
	}
	const costPerCPU, least, most = 200, 600, 6000
	cost := min(max(costPerCPU*s.CPUs, least), most)
	return []proposal{
		{"autovacuum_naptime", duration(naptime), "p99", "autovacuum gets to busy tables sooner", "timescaledb-tune", Heuristic},
		{
			"autovacuum_vacuum_scale_factor", number(dead), "p99",
			fmt.Sprintf("a table is vacuumed once %g %% of it are dead tuples, which every scan reads", dead*100), "autobase, pigsty", Heuristic, //nolint:mnd // per cent
		},
		{
			"autovacuum_analyze_scale_factor", number(changed), "p99",
			fmt.Sprintf("plans rest on statistics that are at most %g %% old", changed*100), "autobase, pigsty", Heuristic, //nolint:mnd // per cent
		},
		{
			"autovacuum_vacuum_insert_scale_factor", number(0.1), "p95", //nolint:mnd // the rule itself
			"insert-only tables are vacuumed too, which allows index-only scans", "autobase", Heuristic,
		},
		{
			"autovacuum_vacuum_cost_limit", number(float64(cost)), "p99",
			fmt.Sprintf("with %d processors autovacuum keeps up with writes", s.CPUs), "PostgreSQL's manual, 20.10", Heuristic,
		},
	}
}
