package tuning

import (
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// replicationRules proposes replication settings. It omits the settings that xpd manages itself: slots, synchronous
// standbys and failure detection timeouts.
func replicationRules(s ruleInput) []proposal {
	const maxDelay = 30 * time.Second
	return []proposal{
		{
			"max_standby_streaming_delay", atMost(duration(maxDelay)), "p99.9",
			"a standby that delays WAL replay for its queries must catch up on this lag during a failover", "PostgreSQL's manual, 20.6.3", Documented,
		},
		{
			"wal_keep_size", atMost(size(2 * MiB * int64(s.walBounds().Keep))), "", //nolint:gosec // the value is at most some hundreds
			"replication slots already retain the WAL that standbys need, so a higher value only wastes disk space", "PostgreSQL's manual, 20.6.1", Documented,
		},
	}
}

// walBounds returns the WAL size limits, in MB, that fit the host's WAL disk, or its data disk if the WAL has no disk of
// its own.
func (h Host) walBounds() pgcluster.WALBounds {
	var disk Disk
	for _, d := range h.Disks {
		if disk.Use != "wal" {
			disk = d
		}
	}
	return pgcluster.FitWAL(uint64(max(disk.Size, 0)), disk.Use == "wal")
}
