package tuning

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
)

// subject is what rules look at: the smallest host, what it is for, and how many may connect.
type subject struct {
	Host

	load        Workload
	connections int
	walRoom     int64
}

// Shares of the host's memory.
const (
	// With all of it in use a tenth is left to the kernel and xpd: some settings may stay
	// larger than is proposed, by the tolerance.
	usable      = 0.85
	buffers     = 1.0 / 4
	maintenance = 1.0 / 16
	maintaining = 2 // CREATE INDEX and the like at one time
	vacuuming   = 1.0 / 20
	vacuums     = 3 // autovacuum_max_workers

	// busy is the part of all sessions that sort or hash at one time, each in its own memory.
	busy     = 0.3
	hashFold = 2 // hash_mem_multiplier

	leastForSorting = 4 * MiB
)

func memory(s subject) []proposal {
	total := float64(s.Memory)
	shared := total * buffers
	maintain := min(total*maintenance, float64(2*GiB))
	vacuum := min(total*vacuuming/vacuums, float64(GiB))
	left := total*usable - shared - maintaining*maintain - vacuums*vacuum
	each := min(left/((float64(s.connections)*busy+float64(s.helpers()))*hashFold), float64(s.mostForSorting()))
	sorting := fmt.Sprintf("%s are left for %d connections, of which three in ten sort or hash at one time", words.Size(int64(left)), s.connections)
	if each < float64(leastForSorting) {
		each = float64(leastForSorting)
		sorting = fmt.Sprintf("with less than PostgreSQL's default even small sorts go to disk; but the %s that are left are too little for %d busy connections: "+
			"have fewer, through a pooler", words.Size(int64(left)), s.connections)
	}
	return []proposal{
		{
			"shared_buffers", size(rounded(shared)), "p95",
			fmt.Sprintf("a quarter of the %s that PostgreSQL's host has: what is read often stays in memory", words.Size(s.Memory)),
			"PostgreSQL's manual, 20.4", Documented,
		},
		{
			"effective_cache_size", size(rounded(total * 3 / 4)), "p95",
			fmt.Sprintf("three quarters of %s hold data, here or in the kernel's cache; the planner then trusts in indexes", words.Size(s.Memory)),
			"PostgreSQL's manual, 20.7", Documented,
		},
		{
			"maintenance_work_mem", size(rounded(maintain)), "",
			fmt.Sprintf("a sixteenth of %s, at most 2 GB: indexes are built in fewer passes", words.Size(s.Memory)),
			"pgtune", Documented,
		},
		{
			"autovacuum_work_mem", size(rounded(vacuum)), "p99",
			fmt.Sprintf("a twentieth of %s for %d workers: more than 1 GB each is not used", words.Size(s.Memory), vacuums),
			"PostgreSQL's manual, 20.4", Documented,
		},
		{
			"work_mem", size(rounded(each)), "p95",
			sorting, "pgtune", Heuristic,
		},
	}
}

// mostForSorting bounds work_mem: one statement may take it several times.
func (s subject) mostForSorting() int64 {
	switch s.load {
	case Transactions:
		return 64 * MiB
	case Mixed:
		return 256 * MiB
	case Analysis:
	}
	return 2 * GiB
}

// rounded leaves no more digits than a person would write, and never more memory.
func rounded(bytes float64) int64 {
	const digits = 16 // parts of the whole that count
	n := int64(bytes)
	for _, unit := range []int64{GiB / 4, 16 * MiB, MiB, 64 * KiB} {
		if n >= digits*unit {
			return n / unit * unit
		}
	}
	return n / KiB * KiB
}
