package tuning

import (
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// replicationRules omits what xpd manages itself: slots, synchronous standbys and the timeouts for failure detection.
func replicationRules(s ruleInput) []proposal {
	const maxDelay = 30 * time.Second
	return []proposal{
		{
			"max_standby_streaming_delay", atMost(duration(maxDelay)), "p99.9",
			"a standby that delays replay for its queries has that much replication lag to make up in a failover", "PostgreSQL's manual, 20.6.3", Documented,
		},
		{
			"wal_keep_size", atMost(size(2 * MiB * int64(s.walBounds().Keep))), "", //nolint:gosec // the value is at most some hundreds
			"replication slots keep the WAL that standbys need; this keeps more, for nobody", "PostgreSQL's manual, 20.6.1", Documented,
		},
	}
}

// walBounds returns how much WAL the host's disk can keep.
func (h Host) walBounds() pgcluster.WALBounds {
	var disk Disk
	for _, d := range h.Disks {
		if disk.Use != "wal" {
			disk = d
		}
	}
	return pgcluster.FitWAL(uint64(max(disk.Size, 0)), disk.Use == "wal")
}
