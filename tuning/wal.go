package tuning

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// walRules omits the WAL retention limits, which each node derives from the size of its disk.
func walRules(s ruleInput) []proposal {
	return append(s.proposeMaxWALSize(), []proposal{
		{
			"wal_compression", word("lz4"), "p99",
			"full-page writes take less than half the space, at a fraction of pglz's time", "PostgreSQL's manual, 20.5", Documented,
		},
		{
			"checkpoint_timeout", duration(s.checkpointTimeout()), "p99",
			"fewer checkpoints cause fewer full-page writes", "PostgreSQL's manual, 30.5", Documented,
		},
		{
			"checkpoint_completion_target", number(0.9), "p99", //nolint:mnd // PostgreSQL's own default since 14
			"writes are spread over the time until the next checkpoint", "PostgreSQL's manual, 20.5", Documented,
		},
	}...)
}

// proposeMaxWALSize raises max_wal_size if every disk has ample space. The proposal stays far below what would fit,
// because more WAL makes crash recovery slower.
func (s ruleInput) proposeMaxWALSize() []proposal {
	const part = 4
	most := 8 * GiB
	if s.workload == Analysis {
		most = 16 * GiB
	}
	want := min(most, s.walSpace/part/GiB*GiB)
	if want <= GiB {
		return nil // The node's default is enough.
	}
	return []proposal{{
		"max_wal_size", atLeast(size(want)), "p99",
		fmt.Sprintf("the smallest disk has room for %s: checkpoints come when they are due, not early because much was written", words.Size(s.walSpace)),
		"PostgreSQL's manual, 30.5", Documented,
	}}
}

// largestWALSize returns the largest max_wal_size, in bytes, that fits on every node.
func largestWALSize(nodes ...Facts) int64 {
	room := nodes[0].Host.walBounds().Largest
	for _, n := range nodes[1:] {
		room = min(room, n.Host.walBounds().Largest)
	}
	return int64(room) * MiB //nolint:gosec // bounded by the disk size, which is an int64
}

func (s ruleInput) checkpointTimeout() time.Duration {
	if s.workload == Analysis {
		return 30 * time.Minute
	}
	return 15 * time.Minute
}
