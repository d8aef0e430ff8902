package tuning

import "time"

// How much WAL is kept is not among these: each node decides that by the room on its disk.
func wal(s subject) []proposal {
	return []proposal{
		{
			"wal_compression", word("lz4"), "p99",
			"full-page writes take less than half the space, at a fraction of pglz's time", "PostgreSQL's manual, 20.5", Documented,
		},
		{
			"checkpoint_timeout", duration(s.checkpoints()), "p99",
			"fewer checkpoints cause fewer full-page writes", "PostgreSQL's manual, 30.5", Documented,
		},
		{
			"checkpoint_completion_target", number(0.9), "p99", //nolint:mnd // PostgreSQL's own default since 14
			"writes are spread over the time until the next checkpoint", "PostgreSQL's manual, 20.5", Documented,
		},
	}
}

func (s subject) checkpoints() time.Duration {
	if s.load == Analysis {
		return 30 * time.Minute
	}
	return 15 * time.Minute
}
