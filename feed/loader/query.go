package loader

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/internal/pgsource"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// database is a Source that can run a feed's query. The sample files of a feed test are not a database.
type database interface {
	Connect(ctx context.Context) (*pgconn.PgConn, error)
}

// batchesPerPage is the number of batches that one transaction reads from the source.
const batchesPerPage = 4

// scan reads a range of a query, and advances one cursor. Each batch of new rows is recorded as a file with one part.
type scan struct {
	run     *run
	source  database
	reader  *pgsource.Reader
	shape   *convert.Shape // the query's columns
	cursor  cursor         // as stored
	overlap int64          // in IDs or microseconds; 0 for a reload
	began   time.Time      // before the first row was read
}

// loadQuery reloads a requested time range, and then loads the new and changed rows of the feed's query.
func (r *run) loadQuery(ctx context.Context, from database) error {
	conn, err := from.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	reader, shape, err := openQuery(ctx, conn, r.Feed, r.converter, r.o.PartLines, r.o.TempDir)
	if err != nil {
		return err
	}
	regular := &scan{run: r, source: from, reader: reader, shape: shape}
	if err := regular.openRegular(ctx); err != nil {
		return err
	}
	if r.initial.Again != (wire.FeedRange{}) && reader.Cursor.Type != pgsource.Integer {
		if err := (&scan{run: r, source: from, reader: reader, shape: shape}).reload(ctx, *cmp.Or(regular.cursor.Position, &regular.cursor.RereadFrom)); err != nil {
			return err
		}
	}
	extent, err := regular.loadThrough(ctx, math.MaxInt64)
	if err == nil {
		regular.warnOfUnreadRows(extent)
	}
	return err
}

// openQuery returns a reader of a feed's query, and the query's columns.
func openQuery(
	ctx context.Context, conn *pgconn.PgConn, f feed.Feed, converter *convert.Converter, batchRows int, tempDir string,
) (*pgsource.Reader, *convert.Shape, error) {
	zone, _ := cells.Zone(f.Read.TimeZone) // feed.Parse has validated the zone.
	reader, err := pgsource.Open(ctx, conn, pgsource.Options{
		Query: f.From.Query, Cursor: f.From.Cursor, Zone: zone, Timeout: time.Duration(f.From.Timeout), PageRows: batchesPerPage * batchRows, TempDir: tempDir,
	})
	if err != nil {
		return nil, nil, err
	}
	shape, err := converter.DescribeQuery(reader.Columns)
	if err != nil {
		return nil, nil, fmt.Errorf("from.query: %w", err)
	}
	return reader, shape, nil
}

// findStart returns the first cursor value that a feed loads.
func findStart(f feed.Feed, c pgsource.Cursor) int64 {
	switch {
	case c.Type == pgsource.Integer:
		return *cmp.Or(f.From.StartID, new(int64(pgsource.Lowest)))
	case f.From.Start.IsZero():
		return pgsource.Lowest
	case c.Type == pgsource.Date: // The start is the date as it is written.
		c.Zone = f.From.Start.Location()
	}
	return c.ValueAt(f.From.Start)
}

// openRegular opens the feed's regular cursor with the settings that apply to the cursor's type.
func (s *scan) openRegular(ctx context.Context) error {
	f, c := s.run.Feed, s.reader.Cursor
	misplaced, replacement := []string{"start_id", "overlap_ids"}, "start and overlap"
	s.overlap = time.Duration(f.From.Overlap).Microseconds()
	if c.Type == pgsource.Integer {
		s.overlap, misplaced, replacement = *f.From.OverlapIDs, []string{"start", "overlap"}, "start_id and overlap_ids"
	}
	for _, name := range misplaced {
		if f.Sets("from." + name) {
			return f.Wrong("from."+name, "does not apply to the cursor %s, which has the type %s: use %s", f.From.Cursor, c.Type, replacement)
		}
	}
	origin := fmt.Sprint(f.From.Cursor, " ", c.Type, " ", f.From.Start.Unix())
	if f.From.StartID != nil {
		origin += fmt.Sprint(" ", *f.From.StartID)
	}
	return s.openCursor(ctx, false, origin, findStart(f, c))
}

// reload loads the requested time range again, up to the position of the regular cursor.
func (s *scan) reload(ctx context.Context, position int64) error {
	again, c := s.run.initial.Again, s.reader.Cursor
	if !again.To.IsZero() {
		position = min(position, c.ValueAt(again.To.Add(-time.Microsecond)))
	}
	origin := fmt.Sprint(s.run.From.Cursor, " ", c.Type, " ", again.From.UnixMicro())
	if err := s.openCursor(ctx, true, origin, c.ValueAt(again.From)); err != nil {
		return err
	}
	_, err := s.loadThrough(ctx, position)
	return err
}

// openCursor reads the stored cursor. If that cursor has another origin, openCursor restarts it at the value start.
func (s *scan) openCursor(ctx context.Context, isReload bool, origin string, start int64) (err error) {
	r := s.run
	if s.cursor, err = r.readCursor(ctx, isReload); err != nil {
		return err
	}
	next := s.cursor
	next.Source, next.Revision = fmt.Sprintf("%x", sha256.Sum256([]byte(r.From.Address+"\n"+r.From.Query))), uuid.New()
	switch {
	case next.Origin != origin:
		next.Origin, next.Type, next.Position, next.RereadFrom = origin, s.reader.Cursor.Type, nil, start
	case next.Source == s.cursor.Source:
		return nil
	case next.Position != nil && !isReload:
		r.warnings = append(r.warnings, fmt.Sprintf("the query or its address has changed, and the feed continues at %s %s. %s",
			r.From.Cursor, next.Type.Format(*next.Position), s.adviseReload()))
	}
	err = r.writeState(ctx, func(ctx context.Context, tx pgx.Tx, _ *state) error {
		_, err := s.cursor.replace(ctx, tx, next)
		return err
	})
	s.cursor = next
	return err
}

func (s *scan) adviseReload() string {
	if s.reader.Cursor.Type == pgsource.Integer {
		return "To load earlier rows again, change from.start_id"
	}
	return "To load earlier rows again, run xpd feed run " + s.run.Name + " --from TIME"
}

// loadThrough loads the unseen rows from the cursor's overlap up to the value last.
func (s *scan) loadThrough(ctx context.Context, last int64) (pgsource.Extent, error) {
	s.began = s.run.o.Store.Now()
	extent, err := s.reader.Measure(ctx, s.cursor.RereadFrom, last)
	if err != nil || !extent.HasRows {
		return extent, err
	}
	return extent, s.reader.ReadBatches(ctx, s.cursor.RereadFrom, extent.Highest, s.run.o.PartLines, func(b pgsource.Batch) error { return s.loadBatch(ctx, b) })
}

// warnOfUnreadRows warns of rows that the cursor cannot reach.
func (s *scan) warnOfUnreadRows(e pgsource.Extent) {
	r, c := s.run, s.cursor
	if e.HasNull {
		r.warnings = append(r.warnings, fmt.Sprintf("rows whose %s is NULL are not loaded. Give these rows a value with coalesce, or exclude them in the query", r.From.Cursor))
	}
	if e.HasNow {
		r.warnings = append(r.warnings, fmt.Sprintf("rows whose %s is now() are never loaded. Use a stored time instead, such as coalesce(updated_at, created_at)", r.From.Cursor))
	}
	if e.HasFuture {
		r.warnings = append(r.warnings, fmt.Sprintf("some rows have %s in the future, and are not loaded before that time. Check these rows and read.time_zone", r.From.Cursor))
	}
	if c.Type == pgsource.Integer && c.Position != nil && !e.HasRows {
		r.warnings = append(r.warnings, fmt.Sprintf("the feed has reached %s %d, but the query no longer has rows near that value, so new rows with lower values are not loaded. %s",
			r.From.Cursor, *c.Position, s.adviseReload()))
	}
}

// loadBatch stores the unseen rows of a batch, and advances the cursor in the same transaction.
func (s *scan) loadBatch(ctx context.Context, b pgsource.Batch) error {
	unseen, hasVanished, err := s.run.findUnseen(ctx, s.cursor, b)
	if err != nil || len(unseen) == 0 && !hasVanished {
		return err
	}
	next := s.cursor
	if next.Revision = uuid.New(); len(unseen) > 0 {
		highest := unseen[len(unseen)-1].Key.Cursor()
		next.Position, next.Batches = new(max(highest, *cmp.Or(next.Position, &highest))), next.Batches+1
		// RereadFrom never decreases, because the rows below it are no longer recorded as seen.
		next.RereadFrom = max(next.RereadFrom, s.reader.Cursor.Rewind(highest, s.overlap))
	}
	advance := func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if isNew, err := s.cursor.replace(ctx, tx, next); err != nil || !isNew {
			return false, err
		}
		return true, next.recordSeen(ctx, tx, b, unseen)
	}
	if len(unseen) > 0 {
		err = s.storeRows(ctx, unseen, advance)
	} else {
		err = s.run.writeState(ctx, func(ctx context.Context, tx pgx.Tx, _ *state) error {
			_, err := advance(ctx, tx)
			return err
		})
	}
	if err == nil {
		s.cursor = next
	}
	return err
}

// cursorDatesOrders reports whether the rows are versions of orders, whose cursor is not the time of placing.
func (s *scan) cursorDatesOrders() bool {
	e := s.run.To.Events
	return e != nil && e.Order != "" && e.ID == "" && !strings.EqualFold(e.OccurredAt, s.run.From.Cursor)
}

// describeBatch returns the record and the lines of the next batch, which consists of rows.
func (s *scan) describeBatch(rows []pgsource.Row) (file, []convert.Line) {
	now, c := s.run.o.Store.Now(), s.cursor
	f := file{Name: fmt.Sprint("batch ", c.Batches+1), Modified: now, Began: now, Load: uuid.New(), State: "loading"}
	if f.Sum = f.Load.String(); c.IsReload {
		f.Name = "reload " + f.Name
	}
	first, last := rows[0].Key.Cursor(), rows[len(rows)-1].Key.Cursor()
	f.Remarks = []string{fmt.Sprintf("%s from %s to %s", s.run.From.Cursor, c.Type.Format(first), c.Type.Format(last))}
	if e := s.run.To.Events; e != nil && e.Order != "" && c.Batches == 0 && !c.IsReload {
		f.Remarks = append(f.Remarks, "the feed cannot see deleted rows, so a deleted order keeps counting: "+
			"keep the row and return a total of 0, or add a trigger that calls xpd.track_order")
		if strings.EqualFold(e.OccurredAt, s.run.From.Cursor) && e.ID == "" {
			f.Remarks = append(f.Remarks, "the cursor is the time of placing, so the feed misses later changes and cancellations of an order: "+
				"if orders can change, set from.cursor to the time of the last change")
		}
	}
	shape := *s.shape
	shape.File, shape.Modified = f.Name, now
	lines := decodeRows(s.reader, &shape, rows)
	if s.cursorDatesOrders() {
		for i, row := range rows {
			lines[i].ChangedAt = s.reader.Cursor.TimeOf(row.Key.Cursor())
		}
	}
	return f, lines
}

func decodeRows(reader *pgsource.Reader, shape *convert.Shape, rows []pgsource.Row) []convert.Line {
	lines := make([]convert.Line, len(rows))
	for i, row := range rows {
		var err error
		l := convert.Line{Shape: shape, No: int64(i + 1), Raw: row.Text}
		if l.Cells, l.Types, err = reader.Decode(row); err != nil {
			l.Bad = err.Error()
		}
		lines[i] = l
	}
	return lines
}

// storeRows converts and stores rows in one transaction. That transaction first calls advance, and stores nothing if the result is false.
func (s *scan) storeRows(ctx context.Context, rows []pgsource.Row, advance func(context.Context, pgx.Tx) (bool, error)) error {
	r := s.run
	f, lines := s.describeBatch(rows)
	plan, err := r.converter.Survey(ctx, convert.Lines(lines), f.Began)
	if err != nil {
		return err
	}
	defer plan.Close()
	stale, err := r.listStaleRemarks(ctx, convert.Lines(lines), plan)
	if err != nil {
		return err
	}
	f.Remarks = slices.Concat(f.Remarks, plan.Remarks, stale)
	records, err := queryRows[file](ctx, r.o.Store.DB, `SELECT `+fileColumns+` FROM feed_file WHERE feed = $1 AND name = $2`, r.id, f.Name)
	if err != nil {
		return err
	}
	previous := append(records, file{})[0]
	// A batch can gain rows after it has stopped the feed. Skipping the batch therefore skips only its rejected rows.
	isSkipped := previous.State == "skipped"
	if !isSkipped && r.exceedsMaxRejects(plan.Rejected, plan) {
		return s.refuseBatch(ctx, f, previous, plan)
	}
	// The size exceeds the number of lines, and pgsource limits their bytes, so there is exactly one part.
	return plan.Parts(ctx, len(lines)+1, 0, func(_ int, part *convert.Part, last bool) error {
		if !last {
			return fmt.Errorf("internal error: %s does not fit into one transaction", f.Name)
		}
		cancelled, err := s.cancelNegativeOrders(ctx, lines, part.Events)
		if err != nil {
			return err
		}
		part.ReadAt, f.Remarks = s.began, append(f.Remarks, cancelled...)
		return r.storePart(ctx, part, s.cursor.IsReload, func(ctx context.Context, tx pgx.Tx, st *state, store func() (experiment.ImportResult, error)) error {
			if isNew, err := advance(ctx, tx); err != nil || !isNew {
				return err
			}
			st.OrdersSource = cmp.Or(r.ordersSource, st.OrdersSource)
			if err := r.writeFileRecord(ctx, tx, st, f, previous, nil); err != nil {
				return err
			}
			return partRecorder{run: r, file: f, plan: plan, part: part, last: true, ignoresMaxRejects: isSkipped}.storeOnce(ctx, tx, st, store)
		})
	})
}

// refuseBatch records a batch that exceeds max_rejects, and returns the error that stops the feed. The cursor stays before the batch.
func (s *scan) refuseBatch(ctx context.Context, f, previous file, plan *convert.Plan) error {
	r := s.run
	if previous.State == "loaded" {
		return errSuperseded // Another run has stored the batch.
	}
	r.currentFile, plan.Remarks = f.Name, f.Remarks
	stop := r.newStopError(plan.Rejected, plan, plan.Sample, "so nothing was loaded from the batch")
	return fmt.Errorf("%s: %w", f.Name, r.refuseFile(ctx, f, previous, plan, stop))
}
