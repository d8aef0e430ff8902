package content

import (
	"fmt"
	"strings"
)

// The databases that can compute a report.
const (
	FromClickHouse = "clickhouse"
	FromDuckDB     = "duckdb" // The report engine, which reads the columnar copy.
	FromPostgreSQL = "postgresql"
)

// Source says which database computed a report that was meant to be read from a sink.
//
//openapi:inline
type Source struct {
	From   string   `json:"from"` // One of clickhouse, duckdb and postgresql.
	Sink   string   `json:"sink"`
	Except []string `json:"except,omitempty"` // Metrics that PostgreSQL computed instead of the sink, at the same offset.
	Why    string   `json:"why,omitempty"`    // Why no result comes from the sink.
}

// Origin describes the export offset that the report covers and the database that computed the results. It returns ""
// if there are no sinks.
func (r Report) Origin() string {
	var parts []string
	if r.Place != nil {
		parts = append(parts, fmt.Sprintf("The report includes all changes up to export offset %v.", r.Place))
	}
	switch s := r.Source; {
	case s == nil:
	case s.From == FromDuckDB:
		parts = append(parts, fmt.Sprintf("The results come from the report engine, not from the sink %s: %s.", s.Sink, s.Why))
	case s.From != FromClickHouse:
		parts = append(parts, fmt.Sprintf("The results come from PostgreSQL, not from the sink %s: %s.", s.Sink, s.Why))
	case len(s.Except) > 0:
		parts = append(parts, fmt.Sprintf("The results come from ClickHouse (sink %s), except that PostgreSQL computed %s.", s.Sink, strings.Join(s.Except, ", ")))
	default:
		parts = append(parts, fmt.Sprintf("The results come from ClickHouse (sink %s).", s.Sink))
	}
	return strings.Join(parts, " ")
}
