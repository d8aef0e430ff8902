package pgcluster

import (
	"fmt"
	"time"
)

// Survey is the result of one node's preflight check for a major upgrade.
type Survey struct {
	Node    NodeID `json:"node" jsonschema:"required"`
	Primary bool   `json:"primary" jsonschema:"required"`
	From    int    `json:"from" jsonschema:"required"` // The current major version.

	DataBytes    int64 `json:"data_bytes" jsonschema:"required"`
	CatalogBytes int64 `json:"catalog_bytes" jsonschema:"required"` // The part of the data that the new version rebuilds.
	FreeBytes    int64 `json:"free_bytes" jsonschema:"required"`    // The free space on the data disk.
	Databases    int   `json:"databases" jsonschema:"required"`
	Tables       int   `json:"tables" jsonschema:"required"`
	SampledPages int64 `json:"sampled_pages" jsonschema:"required"` // The number of pages that the first ANALYZE reads.
	LargeObjects int64 `json:"large_objects"`                       // The number of large objects in all databases. pg_upgrade recreates each one and links its contents.

	// How long pg_upgrade took on a copy of this node's schema. It is 0 if pg_upgrade did not run or failed.
	Rehearsal time.Duration `json:"rehearsal_ns" jsonschema:"required"`

	Snags []Snag `json:"snags" jsonschema:"required"` // The blockers and warnings that the check found.
}

// Snag is a blocker of a major upgrade, or a warning about the upgrade.
//
//openapi:name SurveySnag
type Snag struct {
	Kind     SnagKind `json:"kind" jsonschema:"required"` // One of the kinds in docs/operations/major-upgrade.md.
	Database string   `json:"database,omitempty"`
	Name     string   `json:"name,omitempty"`
	Detail   string   `json:"detail,omitempty"`
	Bytes    int64    `json:"bytes,omitempty"`
}

// SnagKind is the category of an upgrade blocker or warning.
type SnagKind string

// The categories of upgrade blockers and warnings.
const (
	SnagUnanswered     SnagKind = "unanswered"     // a node could not be checked
	SnagRefused        SnagKind = "refused"        // the cluster's state does not allow an upgrade
	SnagPrograms       SnagKind = "programs"       // the binaries of the new version are not ready
	SnagExtension      SnagKind = "extension"      // an extension is not installed for the new version
	SnagLibrary        SnagKind = "library"        // a library is not installed for the new version
	SnagSetting        SnagKind = "setting"        // the new version will run without a cluster-wide or per-node setting
	SnagSystemSetting  SnagKind = "system_setting" // the new version rejects an ALTER SYSTEM setting
	SnagRoleSetting    SnagKind = "role_setting"   // the new version rejects a setting of a role or database
	SnagRoom           SnagKind = "disk_space"     // disk space is insufficient for the upgrade
	SnagTablespace     SnagKind = "tablespace"
	SnagSlot           SnagKind = "logical_slot"
	SnagSubscription   SnagKind = "subscription"
	SnagPrepared       SnagKind = "prepared_transaction"
	SnagClosedDatabase SnagKind = "closed_database" // a database rejects connections, or template0 accepts them
	SnagBackupTool     SnagKind = "pgbackrest"      // pgBackRest is too old for the new version
	SnagRehearsal      SnagKind = "pg_upgrade"      // the dry run of pg_upgrade failed
	SnagCopy           SnagKind = "incomplete_copy" // the schema copy for the dry run is incomplete
	SnagIndex          SnagKind = "collation"       // indexes may need a rebuild because of a collation change
	SnagArchive        SnagKind = "own_archive"     // new WAL file names would collide in the operator's own WAL archive
	SnagUnlogged       SnagKind = "unlogged_table"
	SnagKeyless        SnagKind = "table_without_key"
	SnagLargeObjects   SnagKind = "large_objects"
	SnagRoomToUndo     SnagKind = "disk_space_to_undo" // disk space is insufficient for the copy that a rollback needs
	SnagOldExtension   SnagKind = "old_extension"      // an extension stays at its current version
	SnagSearchPath     SnagKind = "search_path"        // a materialized view or an index that needs the session's search_path
)

// SurveyRequest starts a preflight check on a node. Repeating the request returns the check's progress.
//
//openapi:closed
type SurveyRequest struct {
	ID       string `json:"id" jsonschema:"required"` // Any text that is unique to this check.
	To       int    `json:"to" jsonschema:"required"` // The new major version.
	Rehearse bool   `json:"rehearse"`                 // If true, the check also runs pg_upgrade on a copy of the schema.
}

// SurveyAnswer holds the current step of a preflight check, or its result once the check has finished.
type SurveyAnswer struct {
	Step   string  `json:"step,omitempty"` // The current step.
	Survey *Survey `json:"survey,omitempty"`
}

// BackupToolSnags returns a blocker if tool, a pgBackRest version, is known not to support the major version of PostgreSQL.
func BackupToolSnags(tool string, major int) []Snag {
	var minor int
	minMinor := map[int]int{16: 46, 17: 52, 18: 55}[major]
	if _, err := fmt.Sscanf(tool, "2.%d", &minor); err != nil || minor >= minMinor {
		return nil
	}
	detail := fmt.Sprintf("is installed, but PostgreSQL %d needs pgBackRest 2.%d or later", major, minMinor)
	return []Snag{{Kind: SnagBackupTool, Name: tool, Detail: detail}}
}
