package checks

import "time"

// Database holds the statistics of one database and its objects.
//
//openapi:name DatabaseStatistics
type Database struct {
	Name        string     `json:"name"`
	Quoted      string     `json:"quoted"`                      // The name, quoted as an SQL identifier.
	Since       *time.Time `json:"since" jsonschema:"nullable"` // When the statistics were reset. Null if they are as old as the server's.
	XIDAge      int64      `json:"xid_age"`
	MXIDAge     int64      `json:"mxid_age"`
	Collation   string     `json:"collation"`    // The collation version with which the indexes were built.
	CollationIs string     `json:"collation_is"` // The collation version that the host has.
	Size        int64      `json:"size"`

	Commits     int64   `json:"commits"`
	Rollbacks   int64   `json:"rollbacks"`
	Hit         int64   `json:"hit"`  // Pages found in shared_buffers.
	Read        int64   `json:"read"` // Pages not found in shared_buffers.
	ReadTime    float64 `json:"read_time"`
	ActiveTime  float64 `json:"active_time"`
	TempFiles   int64   `json:"temp_files"`
	TempBytes   int64   `json:"temp_bytes"`
	Deadlocks   int64   `json:"deadlocks"`
	Corrupt     int64   `json:"corrupt"` // Pages with a wrong checksum.
	Sessions    int64   `json:"sessions"`
	SessionTime float64 `json:"session_time"`
	Conflicts   int64   `json:"conflicts"` // Statements on a standby that were cancelled by recovery conflicts.

	Tables     []Table     `json:"tables"`           // The tables, largest first.
	Indexes    []Index     `json:"indexes"`          // The indexes, largest first.
	Keys       []Key       `json:"keys"`             // Foreign keys without an index.
	Counters   []Counter   `json:"counters"`         // Sequences, with the columns that use them.
	Filled     []Filled    `json:"filled,omitempty"` // Integer keys without a sequence that have used more than half of their range.
	Extensions []Extension `json:"extensions"`       // Extensions whose version differs from the host's.
	Collations []string    `json:"collations"`       // Collations whose version has changed on the host.
}

// Table holds the statistics of a table.
//
//openapi:name TableStatistics
type Table struct {
	ID         uint32   `json:"id" jsonschema:"format=int64"`
	Name       string   `json:"name"`
	Size       int64    `json:"size"`
	Rows       float64  `json:"rows"`       // The estimated number of rows, or -1 if they were never counted.
	Width      float64  `json:"width"`      // The average width of a row's values, or 0 if unknown.
	Fill       int      `json:"fill"`       // The fillfactor.
	Kind       string   `json:"kind"`       // The relkind: r for a table, p for a partitioned table, m for a materialized view.
	Identified bool     `json:"identified"` // The table has a primary key or another replica identity.
	Manual     bool     `json:"manual"`     // Autovacuum is off.
	XIDAge     int64    `json:"xid_age"`
	MXIDAge    int64    `json:"mxid_age,omitempty"`
	Scans      int64    `json:"scans"`     // The number of sequential scans.
	ScanRows   int64    `json:"scan_rows"` // Rows read by sequential scans.
	Lookups    int64    `json:"lookups"`   // The number of index scans.
	Updates    int64    `json:"updates"`
	HotUpdates int64    `json:"hot_updates"`
	Live       int64    `json:"live"`                           // The estimated number of live tuples.
	Dead       int64    `json:"dead"`                           // The estimated number of dead tuples.
	Modified   int64    `json:"modified"`                       // Rows modified since the last ANALYZE.
	Threshold  float64  `json:"threshold"`                      // The number of dead tuples above which autovacuum starts.
	Vacuumed   *float64 `json:"vacuumed" jsonschema:"nullable"` // Seconds since the last VACUUM.
	Analyzed   *float64 `json:"analyzed" jsonschema:"nullable"` // Seconds since the last ANALYZE.
}

// Index holds the statistics of an index.
//
//openapi:name IndexStatistics
type Index struct {
	ID        uint32   `json:"id" jsonschema:"format=int64"`
	TableID   uint32   `json:"table_id" jsonschema:"format=int64"`
	Schema    string   `json:"schema"`
	Name      string   `json:"name"` // The schema-qualified name.
	Table     string   `json:"table"`
	Size      int64    `json:"size"`
	Rows      float64  `json:"rows"`
	Width     float64  `json:"width"` // The average width of the keys, or 0 if unknown.
	Fill      int      `json:"fill"`  // The fillfactor.
	Method    string   `json:"method"`
	Unique    bool     `json:"unique"`
	Needed    bool     `json:"needed"` // A constraint, the replica identity or CLUSTER needs the index.
	Serves    bool     `json:"serves"` // The index supports a foreign key.
	Valid     bool     `json:"valid"`
	Building  bool     `json:"building"` // An index build is running on the index's table.
	Keys      []string `json:"keys"`     // The columns or expressions, with operator class, collation and order.
	Included  int      `json:"included"` // The number of INCLUDE columns.
	Predicate string   `json:"predicate"`
	Nulls     float64  `json:"nulls"`  // The share of rows whose only key is null.
	Column    string   `json:"column"` // The first key column. Empty for an expression.
	Scans     int64    `json:"scans"`
}

// Key is a foreign key.
//
//openapi:name StatisticsKey
type Key struct {
	Name    string `json:"name"`
	Table   string `json:"table"`
	Columns string `json:"columns"` // The column list, as CREATE INDEX takes it.
	Parent  string `json:"parent"`  // The referenced table.
	Size    int64  `json:"size"`    // The size of the table.
	Deletes int64  `json:"deletes"` // Rows deleted from the parent table.
}

// Counter is a column whose values come from a sequence.
//
//openapi:name StatisticsCounter
type Counter struct {
	Table    string `json:"table"`
	Column   string `json:"column"`
	Sequence string `json:"sequence"`
	Type     string `json:"type"`
	Last     int64  `json:"last"` // The sequence's last value.
	Most     int64  `json:"most"` // The highest value that both the column and the sequence can hold.
	Cycles   bool   `json:"cycles"`
}

// Filled is a key without its own sequence that has used more than half of its range.
//
//openapi:name StatisticsFilled
type Filled struct {
	Table  string `json:"table"`
	Column string `json:"column"`
	Refers string `json:"refers"` // The wider key that this key references. Empty if the application supplies the values.
	Last   int64  `json:"last"`   // The highest value that ANALYZE saw.
	Most   int64  `json:"most"`   // The highest value that the column can hold.
}

// Extension is an extension that was not updated after an upgrade of the host.
//
//openapi:name StatisticsExtension
type Extension struct {
	Name      string `json:"name"`
	Installed string `json:"installed"`
	Available string `json:"available"`
}

// Statement holds the statistics of all statements that differ only in their constants. Times are in milliseconds.
//
//openapi:name StatisticsStatement
type Statement struct {
	Database  string  `json:"database"`
	Text      string  `json:"text"`
	Calls     int64   `json:"calls"`
	Total     float64 `json:"total"`
	Mean      float64 `json:"mean"`
	Deviation float64 `json:"deviation"`
	Longest   float64 `json:"longest"`
	Rows      int64   `json:"rows"`
	Temp      int64   `json:"temp"`      // Bytes written to temporary files.
	Compiling float64 `json:"compiling"` // The total time of JIT compilation.
	Plans     int64   `json:"plans"`     // How often the statement was planned.
	Planning  float64 `json:"planning"`  // The total planning time.
	Since     float64 `json:"since"`     // Seconds since the statistics were reset.
}
