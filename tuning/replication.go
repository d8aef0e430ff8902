package tuning

import "time"

// replication leaves alone what the cluster sees to: slots, who is synchronous, and the timers
// by which nodes notice that another is silent.
func replication(subject) []proposal {
	const late = 30 * time.Second
	return []proposal{
		{
			"max_standby_streaming_delay", atMost(duration(late)), "p99.9",
			"a standby that delays replay for its queries has that much replication lag to make up in a failover", "PostgreSQL's manual, 20.6.3", Documented,
		},
		{
			"wal_keep_size", atMost(size(GiB)), "",
			"replication slots keep the WAL that standbys need; this keeps more, for nobody", "PostgreSQL's manual, 20.6.1", Documented,
		},
	}
}
