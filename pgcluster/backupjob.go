package pgcluster

import (
	"fmt"
	"slices"
	"time"
)

// JobKind is the type of a backup or restore job.
//
//openapi:schema {"enum": ["full", "incremental", "test", "restore"]}
type JobKind string

// Kinds of jobs.
const (
	JobFull        JobKind = "full"
	JobIncremental JobKind = "incremental" // becomes a full backup if there is no base backup
	JobTest        JobKind = "test"        // a restore test, whose data is compared and then deleted
	JobRestore     JobKind = "restore"     // restores a copy next to the node's data, to replace the cluster's data
)

// BacksUp reports whether the job creates a backup.
func (k JobKind) BacksUp() bool { return k == JobFull || k == JobIncremental }

// BackupJob is a backup, restore or restore test that one node runs. A cluster runs one job at a time.
//
//openapi:inline
type BackupJob struct {
	ID         uint64        `json:"id"`
	Kind       JobKind       `json:"kind"`
	Repository int           `json:"repository"` // The number of the repository, starting at 1.
	Node       NodeID        `json:"node"`
	Began      time.Time     `json:"began"`
	Target     RestoreTarget `json:"target,omitzero"`  // The target of a restore.
	Reason     string        `json:"reason,omitempty"` // The operator's reason. It is empty for a scheduled job.
}

// JobResult is the outcome of a job.
//
//openapi:inline
type JobResult struct {
	Error     string    `json:"error,omitempty"`
	Cancelled bool      `json:"cancelled,omitempty"` // True if an operator cancelled the job. The error is then set too.
	Backup    string    `json:"backup,omitempty"`    // The backup that was taken or restored.
	Bytes     int64     `json:"bytes,omitempty"`     // The size of the data in the backup.
	Oldest    time.Time `json:"oldest,omitzero"`     // The earliest time that the repository can restore.
	Found     string    `json:"found,omitempty"`     // The data that a restore test compared.
	Lineage   Lineage   `json:"lineage,omitempty"`   // The timeline switches of the restored data, oldest first.
	Warning   string    `json:"warning,omitempty"`   // A warning about the data of a successful restore.
}

// BackupReport is a node's backup status. A node that omits this report runs an xpd release without backup support.
//
//openapi:inline
type BackupReport struct {
	Tool    string `json:"tool,omitempty"`    // The pgBackRest version. It is reported once pgBackRest is needed.
	Problem string `json:"problem,omitempty"` // The reason why this node cannot use the repositories.
	Kit     string `json:"kit,omitempty"`     // The digest of the contents that a recovery bundle needs.
	System  string `json:"system,omitempty"`  // The system identifier that the node found in the repositories.

	Tried   uint64 `json:"tried,omitempty"`   // The ID of the last proposed plan that the node tested.
	Refusal string `json:"refusal,omitempty"` // The reason why that plan does not work on this node.

	Waiting uint64 `json:"waiting_bytes,omitempty"` // The WAL that is queued for the repositories.
	Bound   uint64 `json:"bound_bytes,omitempty"`   // The limit above which queued WAL is discarded.
	Gap     Gap    `json:"gap,omitzero"`            // The last WAL gap that this node caused or found.

	Overridden bool `json:"overridden,omitempty"` // True if ALTER SYSTEM keeps the WAL of this node as primary from reaching the repositories.

	// The repositories in the order of the plan. Nodes of older releases leave them empty.
	Repositories [MaxRepositories]RepositoryReport `json:"repositories,omitzero"`

	Job    uint64     `json:"job,omitempty"`  // The ID of the node's current or last job.
	Step   string     `json:"step,omitempty"` // A description of the job's current step.
	Result *JobResult `json:"result,omitempty"`

	// The cluster configuration from the backup. It is set while restored data waits for its new cluster.
	Heritage *Heritage `json:"heritage,omitempty"`
}

// Gap is a period whose WAL is missing from the repositories. No point from its start until the end of the next backup
// can be restored.
//
//openapi:name WALGap
type Gap struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	Only string    `json:"only,omitempty"` // The only repository that is missing the WAL. It is empty if all repositories are affected.
}

// GapsOf returns the gaps that affect repository r.
func GapsOf(r Repository, gaps []Gap) []Gap {
	return slices.DeleteFunc(slices.Clone(gaps), func(g Gap) bool { return g.Only != "" && g.Only != r.Place() })
}

// Abandoned is the timeline that the cluster was on until a restore replaced its data.
//
//openapi:name AbandonedTimeline
type Abandoned struct {
	At       time.Time `json:"at"` // The time at which the timeline was abandoned.
	Timeline Timeline  `json:"timeline"`
}

// Heritage is the cluster configuration that is stored with each backup.
//
//openapi:inline
type Heritage struct {
	Members   string            `json:"members"`        // The members, in the syntax of xpd's command line.
	Mode      string            `json:"mode,omitempty"` // The durability mode.
	K         int               `json:"k,omitempty"`    // The number of standbys that must confirm a commit.
	Settings  map[string]string `json:"settings,omitempty"`
	HBA       *HBA              `json:"hba,omitempty"` // The managed pg_hba.conf rules.
	Plan      *BackupPlan       `json:"plan,omitempty"`
	Gaps      []Gap             `json:"gaps,omitempty"`
	Abandoned []Abandoned       `json:"abandoned,omitempty"` // The abandoned timelines, oldest first.
	Damaged   []DamagedWAL      `json:"damaged_wal,omitempty"`

	StandbySite string `json:"standby_site,omitempty"` // The members of the standby site, in the syntax of xpd's command line.
}

// The first pgBackRest versions with a given fix or feature.
const (
	ToolBlocks     = "2.52.1" // block incremental backups are reliable
	ToolDottedName = "2.58.0" // bucket names may contain a dot
	ToolStrongKeys = "2.59.3" // a failure of the system's random source does not produce weak keys
)

// ToolHas reports whether the pgBackRest version is minimum or newer.
func ToolHas(version, minimum string) bool {
	numbers := func(text string) []int {
		n := make([]int, 3)
		_, _ = fmt.Sscanf(text, "%d.%d.%d", &n[0], &n[1], &n[2]) // older versions have only two numbers
		return n
	}
	return slices.Compare(numbers(version), numbers(minimum)) >= 0
}

// RestoredCopy returns the name of the directory, next to the node's data directory, into which a job restores. For job
// 0 it returns the common prefix of these names.
func RestoredCopy(job uint64) string {
	if job == 0 {
		return "restored-"
	}
	return fmt.Sprintf("restored-%d", job)
}
