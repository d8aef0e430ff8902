package pgcluster

import (
	"fmt"
	"slices"
	"time"
)

// JobKind is what a node does with a repository.
type JobKind string

// Kinds of jobs.
const (
	JobFull        JobKind = "full"
	JobIncremental JobKind = "incremental" // full where there is nothing to build on
	JobTest        JobKind = "test"        // a restore that is compared and thrown away
	JobRestore     JobKind = "restore"     // a copy beside the node's data, to become the cluster's
)

// BacksUp reports whether the job leaves a backup.
func (k JobKind) BacksUp() bool { return k == JobFull || k == JobIncremental }

// BackupJob is work for one node. A cluster has one at a time.
type BackupJob struct {
	ID         uint64        `json:"id"`
	Kind       JobKind       `json:"kind"`
	Repository int           `json:"repository"` // from 1 on
	Node       NodeID        `json:"node"`
	Began      time.Time     `json:"began"`
	Target     RestoreTarget `json:"target,omitzero"`  // of a restore
	Reason     string        `json:"reason,omitempty"` // of who asked for it; empty: the schedule
}

// JobResult is how a job ended.
type JobResult struct {
	Error     string    `json:"error,omitempty"`
	Cancelled bool      `json:"cancelled,omitempty"` // by people; there is an Error, too
	Backup    string    `json:"backup,omitempty"`    // that was taken or restored
	Bytes     int64     `json:"bytes,omitempty"`     // of the data in it
	Oldest    time.Time `json:"oldest,omitzero"`     // the first moment that the repository can restore
	Found     string    `json:"found,omitempty"`     // what a test has compared
	Lineage   Lineage   `json:"lineage,omitempty"`   // of the copy that a restore has made
}

// BackupReport is what a node says of backups. Its xpd knows of none if it has no such report.
type BackupReport struct {
	Tool    string `json:"tool,omitempty"`    // the version of pgBackRest, once it is needed
	Problem string `json:"problem,omitempty"` // why this node cannot use the repositories
	Kit     string `json:"kit,omitempty"`     // a digest of what a kit needs to hold
	System  string `json:"system,omitempty"`  // the system id that it has found the repositories to be of

	Tried   uint64 `json:"tried,omitempty"`   // the last proposed plan that it tried,
	Refusal string `json:"refusal,omitempty"` // and why that would not work here

	Waiting uint64 `json:"waiting_bytes,omitempty"` // of WAL, for the repositories
	Bound   uint64 `json:"bound_bytes,omitempty"`   // past which it is dropped
	Gap     Gap    `json:"gap,omitzero"`            // the last that this node has made or found

	Job    uint64     `json:"job,omitempty"` // that it works on, or did last
	Step   string     `json:"step,omitempty"`
	Result *JobResult `json:"result,omitempty"`

	// Heritage is there while restored data wait for their new cluster.
	Heritage *Heritage `json:"heritage,omitempty"`
}

// Gap is a time of which the repositories lack WAL. Nothing from then until the end of the next
// backup can be restored.
type Gap struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	Only string    `json:"only,omitempty"` // the [Repository.Place] that lacks it; empty: all
}

// GapsOf returns those of one repository.
func GapsOf(r Repository, all []Gap) []Gap {
	return slices.DeleteFunc(slices.Clone(all), func(g Gap) bool { return g.Only != "" && g.Only != r.Place() })
}

// Abandoned is a timeline that a restore has left. It is what the cluster was until then.
type Abandoned struct {
	At       time.Time `json:"at"`
	Timeline Timeline  `json:"timeline"`
}

// Heritage is what a cluster has agreed on, as each of its backups carries it.
type Heritage struct {
	Members   string            `json:"members"` // as ParseMembers reads them
	Mode      string            `json:"mode,omitempty"`
	K         int               `json:"k,omitempty"`
	Settings  map[string]string `json:"settings,omitempty"`
	Plan      *BackupPlan       `json:"plan,omitempty"`
	Gaps      []Gap             `json:"gaps,omitempty"`
	Abandoned []Abandoned       `json:"abandoned,omitempty"` // oldest first
}

// Versions of pgBackRest from which on something holds.
const (
	ToolBlocks     = "2.52.1" // increments of blocks are sound
	ToolStrongKeys = "2.59.3" // it makes no weak keys when the system's randomness fails
)

// ToolHas reports whether a version of pgBackRest is that one or later.
func ToolHas(version, least string) bool {
	numbers := func(text string) []int {
		n := make([]int, 3)
		_, _ = fmt.Sscanf(text, "%d.%d.%d", &n[0], &n[1], &n[2]) // older ones have two
		return n
	}
	return slices.Compare(numbers(version), numbers(least)) >= 0
}

// RestoredCopy names the folder beside a node's data in which a job restores; with 0, how all
// those names begin.
func RestoredCopy(job uint64) string {
	if job == 0 {
		return "restored-"
	}
	return fmt.Sprintf("restored-%d", job)
}
