package warehouse

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// IneligibleError explains why ClickHouse cannot compute a report. The caller can fall back to PostgreSQL.
type IneligibleError struct{ Reason string }

func (e *IneligibleError) Error() string { return e.Reason }

func ineligibleErrorf(format string, args ...any) error {
	return &IneligibleError{fmt.Sprintf(format, args...)}
}

func asIneligibleError(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return ineligibleErrorf("the sink did not respond in time")
	}
	return ineligibleErrorf("%v", err)
}

// Request is a request for the data of one report.
type Request struct {
	Events  eventsql.Scope // selects the units and events; its Offset, the position in the export stream, must be set
	Metrics []experiment.Metric
	By      string // the property of the breakdown, or ""

	ReportedIDs []eventsql.ReportedID // Sinks do not have these IDs.

	OffsetDeadline time.Time // deadline for the sink to reach the offset
	QueryDeadline  time.Time // deadline for all queries
}

// session is the ClickHouse session and the state of one report.
type session struct {
	Request

	db     *clickhouse.Client
	offset pipeline.Place
	bounds eventsql.Bounds

	// firstPosition hides the row versions that only some shards still have, such as archived events after the loss of a shard.
	firstPosition int64

	exposed         string                // name of the temporary table with the IDs that the report analyzes
	counts          []analysis.Count      // the numbers of units in the whole run
	hasDuplicates   bool                  // some events have several rows
	hasOutOfRange   bool                  // some amounts are out of range
	segments        []analysis.Segment    // the segments of the breakdown, largest first
	orders          map[string]string     // names of the temporary order tables, by their SQL
	histograms      map[string]*histogram // cached histograms, by their SQL
	fallbackMetrics []string              // keys of the metrics that PostgreSQL computed instead
}

// Read calls fill with a source that reads from ClickHouse, and returns the keys of the metrics that fell back to
// PostgreSQL. Every ClickHouse failure is an *IneligibleError. Read can also fail after fill has succeeded.
func Read(ctx context.Context, c *clickhouse.Client, q Request, fill func(analysis.Source) error) (fallbackMetrics []string, err error) {
	r := &session{Request: q, db: c, offset: *q.Events.Offset, bounds: eventsql.BoundsOf(q.Events), orders: map[string]string{}, histograms: map[string]*histogram{}}
	if err := r.waitForOffset(ctx); err != nil {
		return nil, err
	}
	opening, cancel := context.WithDeadline(ctx, q.QueryDeadline)
	defer cancel()
	var end func(context.Context)
	if r.db, end, err = c.Session(opening); err != nil {
		return nil, asIneligibleError(err)
	}
	defer end(ctx)
	if r.firstPosition, err = r.db.RebuiltAt(opening, r.offset.Generation); err != nil {
		return nil, asIneligibleError(err)
	}
	before, err := r.redeliveryChecksum(ctx)
	if err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context) error{r.checkBackfill, r.findOutOfRange, r.findDuplicates, r.uploadReportedIDs, r.createMemberTables, r.findSegments} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	if err := fill(source{r: r}); err != nil {
		return nil, err
	}
	if c.IsCluster() { // continue without the temporary tables, which each query would send to the shards
		if r.db, end, err = c.Session(opening); err != nil {
			return nil, asIneligibleError(err)
		}
		defer end(ctx)
	}
	after, err := r.redeliveryChecksum(ctx)
	if err == nil && after != before {
		err = ineligibleErrorf("rows were redelivered to the sink while the report was reading it")
	}
	if err == nil {
		r.OffsetDeadline = r.QueryDeadline
		// Check the backfill again. A backfill that started after the first waitForOffset may have delivered its rows before the
		// first redeliveryChecksum, and the two checksums are then equal.
		err = r.waitForOffset(ctx)
	}
	return r.fallbackMetrics, err
}

// waitForOffset waits until the sink has reached the report's offset, and fails if the sink's backfill was incomplete at that offset.
func (r *session) waitForOffset(ctx context.Context) error {
	ctx, cancel := context.WithDeadline(ctx, r.OffsetDeadline)
	defer cancel()
	var backfilled bool
	err := poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (reached bool, err error) {
		reached, backfilled, err = r.db.Shows(ctx, r.offset)
		return reached, err
	})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return ineligibleErrorf("the sink did not reach offset %v in time", r.offset)
	case err != nil:
		return asIneligibleError(err)
	case !backfilled:
		return ineligibleErrorf("the sink's backfill is incomplete at offset %v", r.offset)
	}
	return nil
}

func (r *session) query(ctx context.Context, sql string, each func([]string) error) error {
	ctx, cancel := context.WithDeadline(ctx, r.QueryDeadline)
	defer cancel()
	err := r.db.Query(ctx, sql, each)
	if err != nil && !errors.Is(err, errInexact) {
		return asIneligibleError(err)
	}
	return err
}

func (r *session) queryInts(ctx context.Context, sql string) (rows [][]int64, err error) {
	err = r.query(ctx, sql, func(fields []string) error {
		rows = append(rows, clickhouse.Numbers(fields))
		return nil
	})
	return rows, err
}

// queryInt returns the first column of the first row, or 0 if there is no row.
func (r *session) queryInt(ctx context.Context, sql string) (int64, error) {
	rows, err := r.queryInts(ctx, sql)
	return append(rows, []int64{0})[0][0], err
}

func (r *session) exec(ctx context.Context, statements ...string) error {
	ctx, cancel := context.WithDeadline(ctx, r.QueryDeadline)
	defer cancel()
	for _, sql := range statements {
		if err := r.db.Exec(ctx, sql); err != nil {
			return asIneligibleError(err)
		}
	}
	return nil
}

func createTempTableSQL(name, sql string) string {
	return `CREATE TEMPORARY TABLE ` + name + ` ENGINE = Memory AS ` + sql
}

// fromVersionsSQL returns FROM and WHERE clauses for a table's row versions up to the report's offset. Callers may
// append conditions.
func (r *session) fromVersionsSQL(table string) string {
	return `FROM ` + r.db.Versions(table) + ` ` + r.whereVersionsSQL()
}

func (r *session) whereVersionsSQL() string {
	return fmt.Sprintf(`WHERE generation = %d AND position >= %d AND position <= %d`, r.offset.Generation, r.firstPosition, r.offset.Position)
}

// redeliveryChecksum returns a value that changes if an event at or before the offset is delivered again. Queries that run
// during such a redelivery could count the event twice.
func (r *session) redeliveryChecksum(ctx context.Context) (int64, error) {
	return r.queryInt(ctx, `SELECT sum(written_us) `+r.fromVersionsSQL("events"))
}

// checkBackfill verifies that the sink contains a sample of PostgreSQL's rows. A sink whose tables were truncated is
// still marked as completely backfilled.
func (r *session) checkBackfill(ctx context.Context) error {
	const samplePerShard = 20
	for _, sample := range [][2]string{
		{"assignments", `SELECT unit_key || '/' || run_id FROM assignment ORDER BY unit_key LIMIT $1`},
		{"events", `SELECT e.id::text FROM event e ORDER BY e.id LIMIT $1`},
	} {
		var keys, hashes []string
		if err := r.Events.Tx.QueryRow(ctx, `SELECT ARRAY(`+sample[1]+`)`, samplePerShard*r.db.Shards()).Scan(&keys); err != nil {
			return fmt.Errorf("cannot sample %s to verify the sink: %w", sample[0], err)
		}
		if len(keys) == 0 {
			continue
		}
		for _, key := range keys {
			hashes = append(hashes, `cityHash64(`+clickhouse.Quote(key)+`)`)
		}
		found, err := r.queryInt(ctx, `SELECT uniqExact(key_hash) `+r.fromVersionsSQL(sample[0])+` AND key_hash IN (`+strings.Join(hashes, ", ")+`)`)
		if err != nil {
			return err
		}
		if found < int64(len(keys)) {
			return ineligibleErrorf("the sink is missing %s that were already exported: run xpd sink replay to send them again", sample[0])
		}
	}
	return nil
}

// source implements analysis.Source for the run, or for some of its segments.
type source struct {
	r       *session
	parts   []int64 // segment numbers; nil means all units
	isDaily bool    // the results are for a single day after the exposure, and so are not adjusted
}

func (s source) scope() eventsql.Scope {
	if s.isDaily {
		return s.r.Events.Unadjusted()
	}
	return s.r.Events
}

func (s source) includesPart(part int64) bool {
	return s.parts == nil || slices.Contains(s.parts, part)
}

// Strata implements analysis.Source.
func (s source) Strata() analysis.Strata { return s.r.Events.Strata() }

// IsMissing implements analysis.Source. No metric is missing, because the source reads raw events.
func (s source) IsMissing(m experiment.Metric) bool { return s.r.Events.IsMissing(m) }

// ExplainFilter implements analysis.Source.
func (s source) ExplainFilter(ctx context.Context, m experiment.Metric) (string, error) {
	return s.r.Events.ExplainFilter(ctx, m)
}

// NeverReceived implements analysis.Source.
func (s source) NeverReceived(ctx context.Context, m experiment.Metric) (string, error) {
	return s.r.Events.NeverReceived(ctx, m)
}

// OnDay implements analysis.Source. The metric's window already selects the day's events.
func (s source) OnDay(int) analysis.Source {
	s.isDaily = true
	return s
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

// farFuture is a time in microseconds that is later than any real time, even with a window added.
const farFuture = 4_000_000_000_000_000_000

// microsSQL returns t as an SQL literal in Unix microseconds. A nil t means no limit, and gives a time just before farFuture.
func microsSQL(t *time.Time) string {
	if t == nil {
		return itoa(farFuture - 1)
	}
	return itoa(t.UnixMicro())
}

func joinInts(numbers []int64) string {
	var texts []string
	for _, n := range numbers {
		texts = append(texts, itoa(n))
	}
	return strings.Join(texts, ", ")
}
