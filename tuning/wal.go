package tuning

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// walRules proposes WAL and checkpoint settings. It omits the WAL retention limits, which each node derives from its disk size.
func walRules(s ruleInput) []proposal {
	return append(s.proposeMaxWALSize(), []proposal{
		{
			"wal_compression", word("lz4"), "p99",
			"lz4 more than halves the size of full-page writes, and needs far less CPU time than pglz", "PostgreSQL's manual, 20.5", Documented,
		},
		{
			"checkpoint_timeout", duration(s.checkpointTimeout()), "p99",
			"fewer checkpoints cause fewer full-page writes", "PostgreSQL's manual, 30.5", Documented,
		},
		{
			"checkpoint_completion_target", number(0.9), "p99", //nolint:mnd // PostgreSQL's own default since 14
			"checkpoint writes are spread over the time until the next checkpoint", "PostgreSQL's manual, 20.5", Documented,
		},
	}...)
}

// proposeMaxWALSize raises max_wal_size if every disk has ample space. The proposal stays far below what would fit,
// because more WAL makes crash recovery slower.
func (s ruleInput) proposeMaxWALSize() []proposal {
	const spaceDivisor = 4
	upperLimit := 8 * GiB
	if s.workload == Analysis {
		upperLimit = 16 * GiB
	}
	want := min(upperLimit, s.walSpace/spaceDivisor/GiB*GiB)
	if want <= GiB {
		return nil // The node's default is enough.
	}
	return []proposal{{
		"max_wal_size", atLeast(size(want)), "p99",
		fmt.Sprintf("the smallest disk has space for %s of WAL; with a higher limit, heavy writes do not force early checkpoints", words.Size(s.walSpace)),
		"PostgreSQL's manual, 30.5", Documented,
	}}
}

// largestWALSize returns the largest max_wal_size, in bytes, that fits on every node.
func largestWALSize(nodes ...Facts) int64 {
	largestMB := nodes[0].Host.walBounds().Largest
	for _, n := range nodes[1:] {
		largestMB = min(largestMB, n.Host.walBounds().Largest)
	}
	return int64(largestMB) * MiB //nolint:gosec // bounded by the disk size, which is an int64
}

func (s ruleInput) checkpointTimeout() time.Duration {
	if s.workload == Analysis {
		return 30 * time.Minute
	}
	return 15 * time.Minute
}
