package daemon

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/xpd-platform/xpd/report"
)

// ReportEngine holds the flags of the report engine.
type ReportEngine struct {
	Program  string `name:"report-engine" default:"auto" env:"XPD_REPORT_ENGINE" placeholder:"PATH" help:"Program that computes reports on a columnar copy of the data: auto (xpd-engine beside xpd or in PATH), off, or a path."`
	MemoryMB int    `name:"report-engine-memory-mb" env:"XPD_REPORT_ENGINE_MEMORY_MB" placeholder:"MB" help:"Memory limit of the report engine's queries, at least 256 (default: a sixth of the node's memory, or less beside large shared buffers). The process can use 1.5 times as much."`
	DiskMB   int    `name:"report-engine-disk-mb" env:"XPD_REPORT_ENGINE_DISK_MB" placeholder:"MB" help:"Disk budget of the report engine (default: 20 % of the disk). The columnar copy may take half, and the rest is for temporary files."`
}

const minEngineMemoryMB = 256

func (e ReportEngine) check() error {
	if e.MemoryMB != 0 && e.MemoryMB < minEngineMemoryMB {
		return fmt.Errorf("--report-engine-memory-mb must be at least %d, got %d", minEngineMemoryMB, e.MemoryMB)
	}
	if e.DiskMB < 0 {
		return fmt.Errorf("--report-engine-disk-mb must not be negative, got %d", e.DiskMB)
	}
	return nil
}

// memoryLimit returns DuckDB's memory limit in bytes, given the node's share of the host's memory.
func (e ReportEngine) memoryLimit(nodeMemory int64) int64 {
	if e.Program == "off" {
		return 0
	}
	return cmp.Or(int64(e.MemoryMB)<<20, max(nodeMemory/6, minEngineMemoryMB<<20))
}

// engineOptions returns the configuration of this node's report engine. A witness stores no data, so it has no engine.
func (d *daemon) engineOptions() report.EngineOptions {
	if d.self.Witness {
		return report.EngineOptions{}
	}
	memory, _ := d.readMemoryShare() // If the host's memory is unknown, the engine gets the minimum.
	flags := d.ReportEngine
	o := report.EngineOptions{
		Dir: filepath.Join(d.Dir, "columnar"), Node: string(d.Node), MemoryBytes: flags.memoryLimit(memory), DiskBytes: int64(flags.DiskMB) << 20,
	}
	if flags.MemoryMB == 0 {
		o.NodeMemoryBytes = memory
	}
	if flags.Program != "auto" {
		o.Program = flags.Program
	}
	return o
}

// listNodesWithAggregates returns the members that are not known to run a release without incremental aggregates.
func (d *daemon) listNodesWithAggregates() (nodes []string) {
	state, _ := d.raft.State()
	view := d.controller.View()
	for _, m := range state.Members {
		if !view.Reports[m.ID].Report.StoresResults {
			nodes = append(nodes, string(m.ID))
		}
	}
	return nodes
}
