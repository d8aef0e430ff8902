package tuning

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
)

// ruleInput is the input of the recommendation rules: the host, the workload, max_connections and the disk space
// available for WAL.
type ruleInput struct {
	Host

	workload    Workload
	connections int   // max_connections
	walSpace    int64 // the largest max_wal_size that fits on the disk, in bytes
}

// Parameters of the memory budget. Shares are fractions of the host's memory.
const (
	// usableShare is the share that PostgreSQL and the report engine may use. It leaves at least 10 % to the kernel and xpd,
	// even if some settings exceed their recommendation by the 5 % that Recommend tolerates.
	usableShare        = 0.85
	sharedBuffersShare = 1.0 / 4
	maintenanceShare   = 1.0 / 16
	maintenanceJobs    = 2 // concurrent maintenance commands, such as CREATE INDEX
	autovacuumShare    = 1.0 / 20
	autovacuumWorkers  = 3 // autovacuum_max_workers

	// busySessionShare is the share of sessions that sort or hash at the same time, each with its own work_mem.
	busySessionShare  = 0.3
	hashMemMultiplier = 2 // hash_mem_multiplier

	minWorkMem = 4 * MiB

	// Below smallHostMemory, the minimum sizes of xpd and the report engine take a large part of the memory.
	smallHostMemory = 1536 * MiB
)

func memoryRules(s ruleInput) []proposal {
	total, engine := float64(s.Memory), float64(s.ReportEngineMemory)
	shared := total * sharedBuffersShare
	sharedReason := fmt.Sprintf("a quarter of the host's %s of memory, so that frequently read pages stay cached", words.Size(s.Memory))
	if engine > 0 && s.Memory < smallHostMemory {
		shared /= 2
		sharedReason = fmt.Sprintf("an eighth of the host's %s of memory, which leaves room for xpd and the report engine", words.Size(s.Memory))
	}
	maintenance := min(total*maintenanceShare, float64(2*GiB))
	vacuum := min(total*autovacuumShare/autovacuumWorkers, float64(GiB))
	remaining := max(0, total*usableShare-engine-shared-maintenanceJobs*maintenance-autovacuumWorkers*vacuum)
	workMem := min(remaining/((float64(s.connections)*busySessionShare+float64(s.parallelWorkers()))*hashMemMultiplier), float64(s.maxWorkMem()))
	workMemReason := fmt.Sprintf("%s of memory remains for %d connections, assuming that 30 %% of them sort or hash at the same time",
		words.Size(int64(remaining)), s.connections)
	if workMem < float64(minWorkMem) {
		workMem = float64(minWorkMem)
		workMemReason = fmt.Sprintf("below PostgreSQL's default, even small sorts spill to disk; however, the remaining %s of memory is too little for "+
			"%d busy connections: use a connection pooler to reduce their number", words.Size(int64(remaining)), s.connections)
	}
	cache := "three quarters of " + words.Size(s.Memory)
	if engine > 0 {
		cache += ", less " + words.Size(s.ReportEngineMemory) + " for the report engine"
		workMemReason += "; the report engine uses up to " + words.Size(s.ReportEngineMemory)
	}
	return []proposal{
		{
			"shared_buffers", size(roundDownSize(shared)), "p95",
			sharedReason, "PostgreSQL's manual, 20.4", Documented,
		},
		{
			"effective_cache_size", size(roundDownSize(max(shared, total*3/4-engine))), "p95",
			fmt.Sprintf("shared buffers and the kernel's page cache hold %s; knowing this, the planner favors index scans", cache),
			"PostgreSQL's manual, 20.7", Documented,
		},
		{
			"maintenance_work_mem", size(roundDownSize(maintenance)), "",
			fmt.Sprintf("a sixteenth of %s of memory, up to 2 GB, so that index builds need fewer passes", words.Size(s.Memory)),
			"pgtune", Documented,
		},
		{
			"autovacuum_work_mem", size(roundDownSize(vacuum)), "p99",
			fmt.Sprintf("a twentieth of %s of memory, divided among %d autovacuum workers; a worker uses at most 1 GB", words.Size(s.Memory), autovacuumWorkers),
			"PostgreSQL's manual, 20.4", Documented,
		},
		{
			"work_mem", size(roundDownSize(workMem)), "p95",
			workMemReason, "pgtune", Heuristic,
		},
	}
}

// maxWorkMem returns the upper limit for work_mem, which one statement can allocate several times.
func (s ruleInput) maxWorkMem() int64 {
	switch s.workload {
	case Transactions:
		return 64 * MiB
	case Mixed:
		return 256 * MiB
	case Analysis:
	}
	return 2 * GiB
}

// roundDownSize rounds a size down to a round value, such as 272MB, that is easy to read in a configuration file.
func roundDownSize(bytes float64) int64 {
	const minUnits = 16 // use a unit only if the size has at least this many of them
	n := int64(bytes)
	for _, unit := range []int64{GiB / 4, 16 * MiB, MiB, 64 * KiB} {
		if n >= minUnits*unit {
			return n / unit * unit
		}
	}
	return n / KiB * KiB
}
