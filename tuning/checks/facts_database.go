package checks

import "time"

// Database is what there is in a database, and what was done with it.
type Database struct {
	Name        string     `json:"name"`
	Quoted      string     `json:"quoted"`
	Since       *time.Time `json:"since"` // when it began to count; null: when the server did
	XIDAge      int64      `json:"xid_age"`
	MXIDAge     int64      `json:"mxid_age"`
	Collation   string     `json:"collation"`    // version with which its indexes were built
	CollationIs string     `json:"collation_is"` // version that the host has
	Size        int64      `json:"size"`

	Commits     int64   `json:"commits"`
	Rollbacks   int64   `json:"rollbacks"`
	Hit         int64   `json:"hit"`  // pages found in shared_buffers
	Read        int64   `json:"read"` // pages that were not
	ReadTime    float64 `json:"read_time"`
	ActiveTime  float64 `json:"active_time"`
	TempFiles   int64   `json:"temp_files"`
	TempBytes   int64   `json:"temp_bytes"`
	Deadlocks   int64   `json:"deadlocks"`
	Corrupt     int64   `json:"corrupt"` // pages whose checksum was wrong
	Sessions    int64   `json:"sessions"`
	SessionTime float64 `json:"session_time"`
	Conflicts   int64   `json:"conflicts"` // statements of a standby that gave way to replay

	Tables     []Table     `json:"tables"`  // largest first
	Indexes    []Index     `json:"indexes"` // largest first
	Keys       []Key       `json:"keys"`    // foreign ones that no index serves
	Counters   []Counter   `json:"counters"`
	Filled     []Filled    `json:"filled,omitempty"`
	Extensions []Extension `json:"extensions"` // that are not of the version that the host has
	Collations []string    `json:"collations"` // whose version the host has changed
}

// Table is what is known of a table.
type Table struct {
	ID         uint32   `json:"id"`
	Name       string   `json:"name"`
	Size       int64    `json:"size"`
	Rows       float64  `json:"rows"`  // -1: never counted
	Width      float64  `json:"width"` // of a row's values; 0: unknown
	Fill       int      `json:"fill"`  // fillfactor
	Kind       string   `json:"kind"`
	Identified bool     `json:"identified"` // has a primary key, or is replicated by another one
	Manual     bool     `json:"manual"`     // autovacuum is off
	XIDAge     int64    `json:"xid_age"`
	Scans      int64    `json:"scans"` // of the whole table
	ScanRows   int64    `json:"scan_rows"`
	Lookups    int64    `json:"lookups"` // by index
	Updates    int64    `json:"updates"`
	HotUpdates int64    `json:"hot_updates"`
	Live       int64    `json:"live"`
	Dead       int64    `json:"dead"`
	Modified   int64    `json:"modified"`  // since it was analyzed
	Threshold  float64  `json:"threshold"` // of dead tuples, above which autovacuum begins
	Vacuumed   *float64 `json:"vacuumed"`  // seconds ago
	Analyzed   *float64 `json:"analyzed"`  // seconds ago
}

// Index is what is known of an index.
type Index struct {
	ID        uint32   `json:"id"`
	TableID   uint32   `json:"table_id"`
	Schema    string   `json:"schema"`
	Name      string   `json:"name"` // with its schema
	Table     string   `json:"table"`
	Size      int64    `json:"size"`
	Rows      float64  `json:"rows"`
	Width     float64  `json:"width"` // of its keys; 0: unknown
	Fill      int      `json:"fill"`
	Method    string   `json:"method"`
	Unique    bool     `json:"unique"`
	Needed    bool     `json:"needed"` // by a constraint, the identity of rows, or CLUSTER
	Serves    bool     `json:"serves"` // a foreign key
	Valid     bool     `json:"valid"`
	Building  bool     `json:"building"`
	Keys      []string `json:"keys"` // columns or expressions with operator class, collation and order
	Included  int      `json:"included"`
	Predicate string   `json:"predicate"`
	Nulls     float64  `json:"nulls"` // share of rows whose only key is null
	Column    string   `json:"column"`
	Scans     int64    `json:"scans"`
}

// Key is a foreign key.
type Key struct {
	Name    string `json:"name"`
	Table   string `json:"table"`
	Columns string `json:"columns"` // as an index takes them
	Parent  string `json:"parent"`
	Size    int64  `json:"size"`    // of the table
	Deletes int64  `json:"deletes"` // rows of the parent
}

// Counter is a column that numbers rows.
type Counter struct {
	Table    string `json:"table"`
	Column   string `json:"column"`
	Sequence string `json:"sequence"`
	Type     string `json:"type"`
	Last     int64  `json:"last"`
	Most     int64  `json:"most"` // that column and sequence can hold
	Cycles   bool   `json:"cycles"`
}

// Filled is a key that has no sequence of its own, and more than half of its values behind it.
type Filled struct {
	Table  string `json:"table"`
	Column string `json:"column"`
	Refers string `json:"refers"` // the wider key whose values it must hold; "": the application fills it
	Last   int64  `json:"last"`   // as ANALYZE saw it
	Most   int64  `json:"most"`
}

// Extension is one that an upgrade of the host has left behind.
type Extension struct {
	Name      string `json:"name"`
	Installed string `json:"installed"`
	Available string `json:"available"`
}

// Statement is what was counted of all statements that differ in their constants only. Times
// are in milliseconds.
type Statement struct {
	Database  string  `json:"database"`
	Text      string  `json:"text"`
	Calls     int64   `json:"calls"`
	Total     float64 `json:"total"`
	Mean      float64 `json:"mean"`
	Deviation float64 `json:"deviation"`
	Longest   float64 `json:"longest"`
	Rows      int64   `json:"rows"`
	Temp      int64   `json:"temp"` // bytes written to temporary files
	Compiling float64 `json:"compiling"`
	Plans     int64   `json:"plans"`
	Planning  float64 `json:"planning"`
	Since     float64 `json:"since"` // seconds ago, when counting began
}
