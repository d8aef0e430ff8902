package pgcluster

import (
	"fmt"
	"slices"
	"time"
)

// MaxRepositories is the number of backup repositories that a cluster can have.
const MaxRepositories = 2

// MissingWAL is the first WAL file that is missing from a repository, or is known to be damaged, between a backup and
// the end of the WAL archive. The zero value means that no file is missing.
type MissingWAL struct {
	File string `json:"file"`
	From LSN    `json:"from"` // The WAL position at which the file starts. It is 0 for a timeline history file.
	// The last time that can be restored from the backup. It is absent if the backup itself needs the file.
	After   time.Time `json:"after,omitzero"`
	Damaged bool      `json:"damaged,omitempty"` // True if the file exists, but its content is not the WAL that was archived.
}

// Describe returns a clause that names the file and says whether the file is missing or damaged.
func (m MissingWAL) Describe() string {
	if m.Damaged {
		return "the repository has the damaged WAL file " + m.File
	}
	return "the repository is missing WAL file " + m.File
}

// DamagedWAL is a WAL file that a node has found to be damaged. Nodes read the file again before they treat it as missing,
// so the entry has no effect once the file is intact or has expired.
//
//openapi:inline
type DamagedWAL struct {
	Place string `json:"place"` // The location of the repository.
	File  string `json:"file"`
}

// Restorable reports whether the repository has the WAL that the backup needs to become consistent.
func (b Backup) Restorable() bool { return b.Missing.File == "" || b.Missing.From >= b.End.LSN }

// checkReachesTarget returns an error if missing WAL lies between the backup and the target. A restore
// of the latest state ends at the missing WAL, which is not an error.
func (b Backup) checkReachesTarget(t RestoreTarget) error {
	if m := b.Missing; m.File != "" && (t.At.After(m.After) || t.Before >= m.From) {
		return fmt.Errorf("cannot restore to %s: %s. "+
			"Choose a target up to %s, or after a later backup (see pgctl backup list), or use --latest for the latest restorable point",
			t, m.Describe(), Moment(m.After))
	}
	return nil
}

// ArchiveCheck is the result of checking that the WAL archive of a repository is continuous.
type ArchiveCheck struct {
	Place string    `json:"place"` // The location of the repository.
	At    time.Time `json:"at"`    // The start of the check.
	// The start of the period that can be restored up to the present. It is absent if no backup can be restored up to the present.
	Since   time.Time  `json:"since,omitzero"`
	Missing MissingWAL `json:"missing_wal,omitzero"` // The first missing WAL file of the newest backup for which WAL is missing.
}

// Broken reports whether the check found that no backup can be restored up to the present.
func (c ArchiveCheck) Broken() bool { return !c.At.IsZero() && c.Since.IsZero() }

// SummarizeCheck returns the result of the archive check of repository r that began at started. The check must have set
// Missing in each backup of c, the list of that repository's backups.
func (c Catalog) SummarizeCheck(r Repository, started time.Time) ArchiveCheck {
	check := ArchiveCheck{Place: r.Place(), At: started}
	if w := c.Windows(nil); len(w) > 0 && w[len(w)-1].To.IsZero() && c[len(c)-1].Restorable() {
		check.Since = w[len(w)-1].From
	}
	for _, b := range c {
		// The newest backup with missing WAL wins, except that an unrestorable backup does not replace an earlier backup's entry
		// for the same file. Only the earlier entry has After, the last time that can be restored.
		if b.Missing.File != "" && (b.Restorable() || b.Missing.File != check.Missing.File) {
			check.Missing = b.Missing
		}
	}
	return check
}

// RepositoryReport is a node's view of one repository.
//
//openapi:inline
type RepositoryReport struct {
	Place  string       `json:"place"`            // The location of the repository.
	Usable bool         `json:"usable,omitempty"` // True if the node's last attempt to read the repository succeeded.
	Gap    Gap          `json:"gap,omitzero"`     // The last WAL that this node discarded or could not supply.
	Check  ArchiveCheck `json:"check,omitzero"`   // This node's last archive check.

	Damaged string `json:"damaged_wal,omitempty"` // The last damaged WAL file that this node found.

	Timeline Timeline `json:"timeline,omitempty"` // The newest timeline with archived WAL.
}

// CanUse reports whether the node can use a repository, even if it has a problem with the other one.
func (r BackupReport) CanUse(repository Repository) bool {
	return r.Problem == "" || slices.ContainsFunc(r.Repositories[:], func(s RepositoryReport) bool { return s.Usable && s.Place == repository.Place() })
}
