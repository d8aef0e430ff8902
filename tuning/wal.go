package tuning

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// How much WAL is kept for others is not among these: each node decides that by the room on its disk.
func wal(s subject) []proposal {
	return append(s.walSize(), []proposal{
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
	}...)
}

// walSize raises max_wal_size where every disk has ample room. A crash takes longer to recover
// from the more there is, so that it stays far below what would fit.
func (s subject) walSize() []proposal {
	const part = 4
	most := 8 * GiB
	if s.load == Analysis {
		most = 16 * GiB
	}
	want := min(most, s.walRoom/part/GiB*GiB)
	if want <= GiB {
		return nil // what a node has by itself
	}
	return []proposal{{
		"max_wal_size", atLeast(size(want)), "p99",
		fmt.Sprintf("the smallest disk has room for %s: checkpoints come when they are due, not early because much was written", words.Size(s.walRoom)),
		"PostgreSQL's manual, 30.5", Documented,
	}}
}

// walRoom returns how large max_wal_size could be on each of the nodes, in bytes.
func walRoom(nodes ...Facts) int64 {
	room := nodes[0].Host.walBounds().Largest
	for _, n := range nodes[1:] {
		room = min(room, n.Host.walBounds().Largest)
	}
	return int64(room) * MiB //nolint:gosec // of a disk whose size is an int64
}

func (s subject) checkpoints() time.Duration {
	if s.load == Analysis {
		return 30 * time.Minute
	}
	return 15 * time.Minute
}
