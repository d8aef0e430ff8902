package tuning

import "github.com/xpd-platform/xpd/pgcluster"

// Sizes in bytes.
const (
	KiB = int64(1) << 10
	MiB = KiB << 10
	GiB = MiB << 10
)

// Facts describes a node's host and PostgreSQL settings. The JSON form can be saved to compute recommendations
// elsewhere.
//
//openapi:name NodeFacts
type Facts struct {
	Node pgcluster.NodeID `json:"node"`
	Host Host             `json:"host"`

	Settings map[string]Setting `json:"settings"` // The rows of pg_settings by name. A setting that is missing here is never recommended.
}

// Host describes a machine, or the part of a machine that a container may use.
//
//openapi:name HostFacts
type Host struct {
	Memory    int64             `json:"memory"`               // The memory in bytes, or a container's limit.
	CPUs      int               `json:"cpus"`                 // The number of CPUs, or a container's share rounded down to at least 1.
	Container bool              `json:"container"`            // True if xpd runs in a container.
	Kernel    map[string]string `json:"kernel"`               // The kernel settings that exist on the host, by sysctl name.
	HugePages string            `json:"huge_pages"`           // The mode of transparent huge pages.
	OpenFiles int64             `json:"open_files,omitempty"` // The limit of open files for an xpd process. Absent if unknown.
	Disks     []Disk            `json:"disks"`

	ReportEngineMemory int64 `json:"report_engine_memory,omitempty"` // The most memory that the report engine's process uses, in bytes. Absent without an engine.
}

// Disk describes a filesystem that PostgreSQL uses.
//
//openapi:name DiskFacts
type Disk struct {
	Use        string   `json:"use"`  // Either data, or wal if the WAL has its own filesystem.
	Size       int64    `json:"size"` // The size of the filesystem in bytes.
	Filesystem string   `json:"filesystem"`
	Options    []string `json:"options"`   // The mount options.
	Device     string   `json:"device"`    // The device number, as major:minor.
	Kind       DiskKind `json:"kind"`      // Either flash or rotating. Empty if unknown.
	Scheduler  string   `json:"scheduler"` // The I/O scheduler. Empty if unknown.
	ReadAhead  int      `json:"read_ahead_kb"`
}

// DiskKind is the storage technology, which determines the cost of random reads.
type DiskKind string

// Kinds of disks.
const (
	DiskUnknown  DiskKind = ""
	DiskRotating DiskKind = "rotating"
	DiskFlash    DiskKind = "flash"
)

// Setting is a row of pg_settings.
//
//openapi:name PostgresSetting
type Setting struct {
	Value   string   `json:"value"`   // The value, in the setting's unit.
	Unit    string   `json:"unit"`    // One of 8kB, kB, MB, B, ms, s and min, or empty.
	Context string   `json:"context"` // Determines how the setting can be changed. The value postmaster means that a change needs a restart.
	Type    string   `json:"type"`    // One of bool, integer, real, enum and string.
	Min     string   `json:"min,omitempty"`
	Max     string   `json:"max,omitempty"`
	Enum    []string `json:"enum,omitempty"`
}

// Workload is the kind of load that the database serves.
type Workload string

// Workloads.
const (
	Transactions Workload = "transactions" // OLTP: many short statements, like xpd's own
	Mixed        Workload = "mixed"        // both short transactions and analytical queries
	Analysis     Workload = "analysis"     // OLAP: few long statements
)
