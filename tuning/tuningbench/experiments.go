package tuningbench

import "math/rand/v2"

// Percentiles that can decide a verdict.
const (
	p50  = 0.5
	p95  = 0.95
	p99  = 0.99
	p999 = 0.999
)

// Names returns the names of all experiments.
func Names() []string {
	var names []string
	for _, e := range Experiments(nil) {
		names = append(names, e.Name)
	}
	return names
}

// Experiments returns all experiments. The last experiment tests the recommended settings, given as name=value. In each
// experiment, A is the baseline variant, B is the change under test, and Judged is the percentile that decides the verdict.
func Experiments(recommended []string) []Experiment {
	return []Experiment{
		partialIndexExperiment(), genericPlanExperiment(),
		maxWALSizeExperiment(), checkpointTargetExperiment(), walCompressionExperiment(), fillfactorExperiment(),
		jitExperiment(), workMemExperiment(),
		naglePersistentExperiment(), nagleNewConnectionExperiment(),
		recommendedSettingsExperiment(recommended),
	}
}

// jobsSQL creates a table in which queries select only a few rows.
const jobsSQL = `
CREATE TABLE jobs (id int PRIMARY KEY, active boolean NOT NULL, status text NOT NULL, created timestamptz NOT NULL, body text NOT NULL);
INSERT INTO jobs SELECT i, i % 1000 = 0, CASE WHEN i % 1000 = 0 THEN 'pending' ELSE 'done' END, now() - i * interval '1 s', repeat('x', 80)
	FROM generate_series(1, 400000) i;`

// noParallelism disables parallel query, which would hide a statement's cost by using all CPUs.
func noParallelism() []string { return []string{"max_parallel_workers_per_gather=0"} }

func partialIndexExperiment() Experiment {
	return Experiment{
		Name: "partial-index", Asks: "Is a partial index used only if the statement's condition has the same form as the predicate",
		Settings: noParallelism(), Setup: jobsSQL + `CREATE INDEX ON jobs (created) WHERE active`,
		A:    Way{Name: "WHERE active IS TRUE", SQL: `SELECT id FROM jobs WHERE active IS TRUE ORDER BY created LIMIT 10`},
		B:    Way{Name: "WHERE active", SQL: `SELECT id FROM jobs WHERE active ORDER BY created LIMIT 10`},
		Rate: 60, Judged: p50,
	}
}

// genericPlanExperiment tests the loss of a partial index. PostgreSQL plans a prepared statement for its arguments five times. If
// a generic plan is no worse, PostgreSQL keeps the generic plan, which cannot use the partial index.
func genericPlanExperiment() Experiment {
	first := func() []any { return []any{"done"} }
	return Experiment{
		Name: "generic-plan", Asks: "Does a generic plan stop a prepared statement from using a partial index",
		Settings: noParallelism(), Setup: jobsSQL + `CREATE INDEX ON jobs (created) WHERE status = 'pending'`,
		SQL:  `SELECT id FROM jobs WHERE status = $1 ORDER BY created LIMIT 10`,
		Args: func(*rand.Rand) []any { return []any{"pending"} },
		A:    Way{Name: "plan_cache_mode = auto", First: first},
		B:    Way{Name: "plan_cache_mode = force_custom_plan", First: first, Session: "SET plan_cache_mode = force_custom_plan"},
		Rate: 60, Judged: p50,
	}
}

// The table accounts exceeds PostgreSQL's default shared_buffers, and updates hit random rows.
const (
	accountsSQL = `
CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL, note text NOT NULL);
INSERT INTO accounts SELECT i, 0, md5(i::text) || repeat(' account', 8) FROM generate_series(1, 500000) i;`
	accountCount     = 500_000
	updateAccountSQL = `UPDATE accounts SET balance = balance + 1 WHERE id = $1`
)

func randomAccount(rnd *rand.Rand) []any { return []any{1 + rnd.IntN(accountCount)} }

// maxWALSizeExperiment tests max_wal_size. The setup writes enough WAL that both variants can recycle segments, as a
// long-running server does. Creating new segments is slow.
func maxWALSizeExperiment() Experiment {
	const files = `CREATE TABLE once AS SELECT repeat(md5(i::text), 30) AS text FROM generate_series(1, 300000) i; DROP TABLE once;`
	return Experiment{
		Name: "max-wal-size", Asks: "Do less frequent checkpoints reduce the tail latency of updates",
		Settings: []string{"min_wal_size=2GB"}, Setup: accountsSQL + files, SQL: updateAccountSQL, Args: randomAccount,
		A:    Way{Name: "max_wal_size = 32MB", Settings: []string{"max_wal_size=32MB"}, After: "CHECKPOINT"},
		B:    Way{Name: "max_wal_size = 8GB", Settings: []string{"max_wal_size=8GB"}},
		Rate: 600, Judged: p99, Long: true,
	}
}

func checkpointTargetExperiment() Experiment {
	return Experiment{
		Name: "checkpoint-completion-target", Asks: "Do spread checkpoints reduce the tail latency of updates",
		Settings: []string{"max_wal_size=64MB"}, Setup: accountsSQL, SQL: updateAccountSQL, Args: randomAccount,
		A:    Way{Name: "checkpoint_completion_target = 0.1", Settings: []string{"checkpoint_completion_target=0.1"}, After: "CHECKPOINT"},
		B:    Way{Name: "checkpoint_completion_target = 0.9", Settings: []string{"checkpoint_completion_target=0.9"}, After: "CHECKPOINT"},
		Rate: 600, Judged: p99, Long: true,
	}
}

// walCompressionExperiment tests the compression of full-page writes, which occur once per page after each checkpoint.
func walCompressionExperiment() Experiment {
	return Experiment{
		Name: "wal-compression", Asks: "Does WAL compression reduce the latency of updates",
		Settings: []string{"max_wal_size=64MB"}, Setup: accountsSQL, SQL: updateAccountSQL, Args: randomAccount,
		A:    Way{Name: "wal_compression = off", Session: "SET wal_compression = off"},
		B:    Way{Name: "wal_compression = lz4", Session: "SET wal_compression = lz4"},
		Rate: 600, Judged: p99,
	}
}

// fillfactorExperiment tests HOT updates: if the page has free space, a new row version needs no new index entries.
func fillfactorExperiment() Experiment {
	const table = `(id int PRIMARY KEY, owner int NOT NULL, kind int NOT NULL, seen bigint NOT NULL, note text NOT NULL)`
	const rows = ` SELECT i, i % 1000, i % 77, 0, repeat('x', 60) FROM generate_series(1, 400000) i;`
	return Experiment{
		Name: "fillfactor", Asks: "Does free space in a table's pages reduce the latency of updates",
		Setup: `CREATE TABLE full_pages ` + table + `; CREATE TABLE with_room ` + table + ` WITH (fillfactor = 70);
			INSERT INTO full_pages` + rows + `INSERT INTO with_room` + rows + `
			CREATE INDEX ON full_pages (owner); CREATE INDEX ON full_pages (kind, id);
			CREATE INDEX ON with_room (owner); CREATE INDEX ON with_room (kind, id);`,
		Args: func(rnd *rand.Rand) []any { return []any{1 + rnd.IntN(200_000)} }, //nolint:mnd // the range of updated rows
		A:    Way{Name: "fillfactor = 100", SQL: `UPDATE full_pages SET seen = seen + 1 WHERE id = $1`},
		B:    Way{Name: "fillfactor = 70", SQL: `UPDATE with_room SET seen = seen + 1 WHERE id = $1`},
		Rate: 600, Judged: p50,
	}
}

// jitExperiment uses a statement whose cost is overestimated, because the planner expects 1000 rows from each generate_series.
func jitExperiment() Experiment {
	return Experiment{
		Name: "jit", Asks: "Does JIT compilation cost more than it saves if the planner overestimates a statement's cost",
		Setup: `CREATE TABLE shops AS SELECT i AS id, 'shop ' || i AS name FROM generate_series(1, 10) i`,
		SQL: `SELECT s.name, count(*), max(h) FROM shops s, generate_series(now() - interval '6 days', now(), '1 day') d,
			generate_series(d, d + interval '7 hours', '1 hour') h GROUP BY s.name`,
		A:    Way{Name: "jit = on", Session: "SET jit = on"},
		B:    Way{Name: "jit = off", Session: "SET jit = off"},
		Rate: 10, Judged: p50,
	}
}

func workMemExperiment() Experiment {
	return Experiment{
		Name: "work-mem", Asks: "Does more work_mem speed up a sort that would spill to disk",
		Setup: `CREATE TABLE visits (id int PRIMARY KEY, page text NOT NULL);
			INSERT INTO visits SELECT i, md5(i::text) || repeat('x', 40) FROM generate_series(1, 50000) i;`,
		SQL:  `SELECT id FROM visits ORDER BY page COLLATE "C" OFFSET 49990`,
		A:    Way{Name: "work_mem = 4MB", Session: "SET work_mem = '4MB'"},
		B:    Way{Name: "work_mem = 64MB", Session: "SET work_mem = '64MB'"},
		Rate: 10, Judged: p50,
	}
}

func naglePersistentExperiment() Experiment {
	return Experiment{
		Name: "nagle-kept-connection", Asks: "Does TCP_NODELAY speed up requests that are sent in two writes on a persistent connection",
		A:    Way{Name: "Nagle's algorithm", dial: socketDialer(true, true, false)},
		B:    Way{Name: "TCP_NODELAY", dial: socketDialer(false, true, false)},
		Rate: 100, Judged: p50,
	}
}

func nagleNewConnectionExperiment() Experiment {
	return Experiment{
		Name: "nagle-new-connection", Asks: "Does TCP_NODELAY speed up requests that are sent in two writes on a new connection",
		A:    Way{Name: "Nagle's algorithm", dial: socketDialer(true, false, false)},
		B:    Way{Name: "TCP_NODELAY", dial: socketDialer(false, false, false)},
		Rate: 100, Judged: p50,
	}
}

// recommendedSettingsExperiment tests the recommended settings with short transactions like xpd's own.
func recommendedSettingsExperiment(settings []string) Experiment {
	return Experiment{
		Name: "recommended", Asks: "Is PostgreSQL faster with the settings that pgctl tune recommends for this host than with its defaults",
		Setup: accountsSQL + `
			CREATE TABLE payments (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, account int NOT NULL, amount int NOT NULL, at timestamptz NOT NULL DEFAULT now());
			CREATE INDEX ON payments (account);
			CREATE FUNCTION pay(payer int, payee int) RETURNS bigint LANGUAGE sql AS $$
				UPDATE accounts SET balance = balance - 1 WHERE id = least(payer, payee);
				UPDATE accounts SET balance = balance + 1 WHERE id = greatest(payer, payee);
				INSERT INTO payments (account, amount) VALUES (payer, 1);
				SELECT coalesce(sum(amount), 0) FROM payments WHERE account = payer;
			$$;`,
		SQL:  `SELECT pay($1, $2)`,
		Args: func(rnd *rand.Rand) []any { return append(randomAccount(rnd), randomAccount(rnd)...) },
		A:    Way{Name: "PostgreSQL's defaults", After: "CHECKPOINT"},
		B:    Way{Name: "recommended settings", Settings: settings, After: "CHECKPOINT"},
		Rate: 400, Judged: p99, Long: true,
	}
}
