package pgcluster

import (
	"fmt"
	"time"
)

// Survey is what one node finds that matters to an upgrade of PostgreSQL.
type Survey struct {
	Node    NodeID `json:"node"`
	Primary bool   `json:"primary"`
	From    int    `json:"from"`

	DataBytes    int64 `json:"data_bytes"`
	CatalogBytes int64 `json:"catalog_bytes"` // of those, what the new version makes anew
	FreeBytes    int64 `json:"free_bytes"`    // beside the data
	Databases    int   `json:"databases"`
	Tables       int   `json:"tables"`
	SampledPages int64 `json:"sampled_pages"` // that the first statistics read

	// Rehearsal is how long pg_upgrade took on a copy of this node's schema; 0 if it did not run, or failed.
	Rehearsal time.Duration `json:"rehearsal_ns"`

	Snags []Snag `json:"snags"`
}

// Snag is one thing that is in the way of an upgrade, or that people should know of before.
type Snag struct {
	Kind     SnagKind `json:"kind"`
	Database string   `json:"database,omitempty"`
	Name     string   `json:"name,omitempty"`
	Detail   string   `json:"detail,omitempty"`
	Bytes    int64    `json:"bytes,omitempty"`
}

// SnagKind is a sort of Snag.
type SnagKind string

// Kinds of snags.
const (
	SnagUnanswered     SnagKind = "unanswered"
	SnagRefused        SnagKind = "refused" // by the state of the cluster
	SnagPrograms       SnagKind = "programs"
	SnagExtension      SnagKind = "extension"
	SnagLibrary        SnagKind = "library"
	SnagSetting        SnagKind = "setting" // of the cluster or the node
	SnagSystemSetting  SnagKind = "system_setting"
	SnagRoleSetting    SnagKind = "role_setting"
	SnagRoom           SnagKind = "disk_space"
	SnagTablespace     SnagKind = "tablespace"
	SnagSlot           SnagKind = "logical_slot"
	SnagSubscription   SnagKind = "subscription"
	SnagPrepared       SnagKind = "prepared_transaction"
	SnagClosedDatabase SnagKind = "closed_database"
	SnagBackupTool     SnagKind = "pgbackrest"
	SnagRehearsal      SnagKind = "pg_upgrade"
	SnagCopy           SnagKind = "incomplete_copy" // for the rehearsal
	SnagIndex          SnagKind = "collation"
	SnagArchive        SnagKind = "own_archive"
	SnagUnlogged       SnagKind = "unlogged_table"
	SnagKeyless        SnagKind = "table_without_key"
	SnagLargeObjects   SnagKind = "large_objects"
	SnagRoomToUndo     SnagKind = "disk_space_to_undo"
	SnagOldExtension   SnagKind = "old_extension"
)

// SurveyRequest asks a node for a Survey. To send it again is to ask how far that is.
type SurveyRequest struct {
	ID       string `json:"id"` // any text that is new for each survey
	To       int    `json:"to"`
	Rehearse bool   `json:"rehearse"`
}

// SurveyAnswer has a Survey once that is done.
type SurveyAnswer struct {
	Step   string  `json:"step,omitempty"`
	Survey *Survey `json:"survey,omitempty"`
}

// BackupToolSnags returns one if that version of pgBackRest is known not to read a PostgreSQL.
func BackupToolSnags(tool string, major int) []Snag {
	var minor int
	least := map[int]int{16: 46, 17: 52, 18: 55}[major]
	if _, err := fmt.Sscanf(tool, "2.%d", &minor); err != nil || minor >= least {
		return nil
	}
	return []Snag{{Kind: SnagBackupTool, Name: tool, Detail: fmt.Sprintf("needs 2.%d", least)}}
}
