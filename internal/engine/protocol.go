// Package engine starts and calls the report engine, the program xpd-engine, which runs SQL on one DuckDB file.
//
// The engine is a separate process, so that xpd needs no cgo and survives a crash of DuckDB. The two programs use net/rpc
// over the engine's standard input and output. The engine opens no socket, and exits when its input ends.
package engine

// Program is the file name of the engine's binary.
const Program = "xpd-engine"

// Protocol is the version of the messages in this package, including the encoding of rows.
const Protocol = 1

// Config is the argument of Engine.Open, which must be the first call.
type Config struct {
	Protocol    int
	File        string // The database file. The engine's SQL can access no file outside the same directory.
	MemoryBytes int64  // DuckDB's memory_limit.
	SpillBytes  int64  // The limit for the temporary files of queries that exceed MemoryBytes.

	HasNormalPriority bool // By default, the engine gets only idle CPU time.
}

// Statement is the argument of Engine.Query. SQL may hold several statements, and the last one gives the result.
type Statement struct {
	Session uint64
	SQL     string
}

// Result holds the rows of a query. Each value is nil, a bool, an int64, a float64 or a string.
type Result struct {
	Columns []string
	Rows    [][]any
}

// Insertion is the argument of Engine.Insert.
type Insertion struct {
	Session uint64
	Table   string
	Rows    Rows
}
