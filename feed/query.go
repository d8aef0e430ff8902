package feed

import (
	"cmp"
	"time"

	"github.com/xpd-platform/xpd/feed/internal/pgsource"
)

// SQLQuery holds the settings of a PostgreSQL source. A cursor of times also uses From.Start and From.Overlap.
type SQLQuery struct {
	Query      string `yaml:"query"`
	Cursor     string `yaml:"cursor"`      // The query's column that grows with each new or changed row.
	StartID    *int64 `yaml:"start_id"`    // The lowest value of an integer cursor to load.
	OverlapIDs *int64 `yaml:"overlap_ids"` // How far each run goes back with an integer cursor.
	Timeout    Span   `yaml:"timeout"`     // The time limit of each statement.
}

// IsIncremental reports whether a run fetches only the rows that have changed since the previous run.
func (f From) IsIncremental() bool { return f.Kind() == PostgreSQL || f.Uses("since") }

// Sets reports whether the definition has a field, such as from.overlap.
func (f Feed) Sets(field string) bool { return f.lines[field] > 0 }

// checkQuery validates the settings of a PostgreSQL source, and fills in their defaults.
func (f *Feed) checkQuery() error {
	from := &f.From
	if from.Kind() != PostgreSQL {
		return firstError(
			f.require(from.SQLQuery == SQLQuery{}, "from", "query, cursor, start_id, overlap_ids and timeout apply only to PostgreSQL sources"),
			f.require(f.Test.Source == "", "test.source", "applies only to PostgreSQL sources"))
	}
	if !f.Sets("from.overlap") {
		from.Overlap = Span(10 * time.Minute)
	}
	from.OverlapIDs, from.Timeout = cmp.Or(from.OverlapIDs, new(int64(10_000))), cmp.Or(from.Timeout, Span(time.Minute))
	address, errAddress := pgsource.ParseAddress(from.Address)
	_, errQuery := pgsource.TrimStatement(from.Query)
	errs := []error{
		f.require(errAddress == nil, "from.address", "%v", errAddress),
		f.require(from.CA == "" || address.VerifiesServer(), "from.ca", "has no effect unless sslmode is verify-full"),
		f.require(errQuery == nil, "from.query", "%v", errQuery),
		f.require(from.Cursor != "", "from.cursor", "is missing: name the query's column that grows with each new or changed row, such as updated_at or id"),
		f.require(from.Overlap != Never, "from.overlap", "must be a duration such as 10m"),
		f.require(*from.OverlapIDs >= 0, "from.overlap_ids", "must not be negative"),
		f.require(from.Timeout <= Span(time.Hour), "from.timeout", "must be at most 1h"),
		f.require(!f.To.IsSnapshot(), "to.table.snapshot", "cannot be used with a query, which reads only new and changed rows"),
		f.require(f.To.Table == nil || len(f.To.Table.Key) > 0, "to.table.key", "is missing: a query returns a changed row again, so the table needs a key"),
		f.require(f.To.Events == nil || !f.To.Events.SumLines, "to.events.sum_lines",
			"cannot be used with a query, because a run may read only some lines of an order: add up the lines in the query"),
		f.require(f.To.Events == nil || f.To.Events.ChangedAt == "", "to.events.changed_at",
			"cannot be used with a query, whose cursor gives the time of change: name that column in from.cursor"),
		f.require(f.Test.Source == "" || len(f.Test.Files) == 0, "test.source", "cannot be used with test.files: remove one of the two"),
	}
	for _, name := range []string{"rows", "sheet", "column_names", "separator", "encoding", "fill_merged", "null_values"} {
		errs = append(errs, f.require(!f.Sets("read."+name), "read."+name, "applies only to files, and not to a query"))
	}
	return firstError(errs...)
}
