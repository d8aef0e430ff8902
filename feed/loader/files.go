package loader

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/internal/filename"
	"github.com/xpd-platform/xpd/feed/internal/paging"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/words"
)

// file is a row of feed_file.
type file struct {
	Name, Stamp string // as in source.File; the stamp is a change indicator, such as an ETag
	Modified    time.Time
	Sum         string    // the SHA-256 checksum of the content
	Load        uuid.UUID // identifies one attempt to load the file, also after the attempt is resumed
	Reading     string    // identifies how the file is divided into parts; may be followed by reloadMark and a checksum
	Began       time.Time
	Parts       int    // the number of stored parts (batches of lines)
	State       string // loading, loaded, refused (nothing was loaded) or skipped (by a user)
	Counts      wire.FeedCounts
	Remarks     []string // notes and warnings on how the file was read
}

const fileColumns = `name, stamp, modified, sum, load, reading, began, parts, state, counts, remarks`

func (f file) isDone() bool { return f.State == "loaded" || f.State == "skipped" }

// reloadMark, followed by a checksum, is appended to file.Reading when content that was loaded before is to be loaded
// again. The mark lets a reload continue as a reload after a failover.
const reloadMark = " reload "

// awaitsReload reports whether the content with this checksum is being loaded again on request.
func (f file) awaitsReload(sum string) bool {
	if !strings.Contains(f.Reading, reloadMark) { // release 0.3 marks a reload by clearing the stamp and the checksum
		return f.Stamp+f.Sum == "" && f.State == "loaded"
	}
	return strings.HasSuffix(f.Reading, reloadMark+sum)
}

// queryPendingFiles returns the listed files that are not known to be loaded or skipped under their current stamp. Each
// value is the file's stored record, or the zero value for a new file.
func (r *run) queryPendingFiles(ctx context.Context, listed []source.File) (map[string]file, error) {
	names, stamps := make([]string, len(listed)), make([]string, len(listed))
	for i, f := range listed {
		names[i], stamps[i] = f.Name, f.Stamp
	}
	rows, err := queryRows[struct {
		Name  string
		Known *file
	}](ctx, r.o.Store.DB, `
		SELECT listed.name, to_jsonb(f)
		FROM unnest($2::text[], $3::text[]) listed (name, stamp) LEFT JOIN feed_file f ON f.feed = $1 AND f.name = listed.name
		WHERE (f.state IN ('loaded', 'skipped') AND f.stamp = listed.stamp AND f.stamp <> '') IS NOT TRUE`, r.id, names, stamps)
	pending := make(map[string]file, len(rows))
	for _, row := range rows {
		if pending[row.Name] = (file{}); row.Known != nil {
			pending[row.Name] = *row.Known
		}
	}
	return pending, err
}

// loadFile stores a file, or resumes a partial load. previous is the file's stored record, or the zero value for a new
// file. If only the file's stamp or name has changed, loadFile just updates the record.
func (r *run) loadFile(ctx context.Context, from Source, listed source.File, previous file) error {
	f := file{
		Name: listed.Name, Stamp: listed.Stamp, Modified: listed.Modified, Load: uuid.New(), Began: r.o.Store.Now(), State: "refused",
		Reading: r.fingerprintReading(),
	}
	copied, err := from.Fetch(ctx, listed)
	if err != nil && (errors.Is(err, source.ErrMoving) || previous.State == "loading" || listed.Stamp == "") {
		return err
	} else if err != nil && previous.isDone() && hasSameSizeAndTime(previous.Stamp, listed.Stamp) {
		return nil // only the permissions of a loaded file have changed
	} else if err != nil {
		return r.refuseFile(ctx, f, previous, nil, err) // Record the file so that a user can skip it.
	}
	defer copied.Close()
	r.warnIfUnverified(copied)
	f.Sum = copied.Sum()
	if previous.Sum == f.Sum && previous.isDone() {
		return r.writeState(ctx, func(ctx context.Context, tx pgx.Tx, _ *state) error {
			_, err := tx.Exec(ctx, `UPDATE feed_file SET stamp = $4, modified = $5 WHERE feed = $1 AND name = $2 AND sum = $3`, r.id, f.Name, f.Sum, f.Stamp, f.Modified)
			return err
		})
	}
	if renamed, err := r.detectRename(ctx, f, previous); renamed || err != nil {
		return err
	}
	reload := r.reloading || previous.awaitsReload(f.Sum)
	if reload {
		f.Reading += reloadMark + f.Sum
	}
	resumes := previous.Sum == f.Sum && previous.Reading == f.Reading && previous.State == "loading"
	if resumes {
		f = previous
	}
	lines := r.converter.File(f.Name, f.Modified, copied.Pages)
	plan, err := r.converter.Survey(ctx, lines, f.Began)
	if err == nil {
		defer plan.Close()
		err = r.checkEmptyFile(ctx, f.Name, copied.Pages, plan)
	}
	switch {
	case err != nil:
		return r.refuseFile(ctx, f, previous, nil, err)
	case r.exceedsMaxRejects(plan.Rejected, plan):
		return r.refuseFile(ctx, f, previous, plan, r.newStopError(plan.Rejected, plan, plan.Sample, "so nothing was loaded from the file"))
	case plan.Lines == 0 && r.From.Uses("since"):
		return nil
	case !resumes:
		f.State, f.Remarks = "loading", slices.Concat(copied.Remarks, plan.Remarks, r.warnIfOutOfOrder(f, reload))
		if err := r.beginFile(ctx, f, previous, lines, plan); err != nil {
			return err
		}
	}
	return r.storeParts(ctx, f, plan, reload)
}

// warnIfUnverified keeps the run from advancing {{since}} if a download may lack rows.
func (r *run) warnIfUnverified(copied *source.Copy) {
	if slices.Contains(copied.Remarks, paging.UnverifiedRemark) && !r.mayLackRows {
		r.mayLackRows, r.warnings = true, append(r.warnings, paging.UnverifiedRemark)
	}
}

// beginFile registers a file that is about to be stored, with remarks on the stored events that its lines have outdated.
func (r *run) beginFile(ctx context.Context, f, previous file, lines convert.Input, plan *convert.Plan) error {
	stale, err := r.listStaleRemarks(ctx, lines, plan)
	if err != nil {
		return err
	}
	f.Remarks = append(f.Remarks, stale...)
	return r.registerFile(ctx, f, previous, nil)
}

// fingerprintReading identifies how a file is divided into parts. A load resumes only under the same fingerprint.
func (r *run) fingerprintReading() string {
	// Increase this version when lines are divided differently. Release 0.3 gave XML rows other positions, and did not
	// limit the size of a part. Release 0.4 counted repeated headers and subtotals as lines.
	const readerVersion = 3
	return fmt.Sprintf("%x %d %d", sha256.Sum256([]byte(r.Text)), r.o.PartLines, readerVersion)
}

// detectRename reports whether f is a loaded file under a new name, and if so renames its records.
func (r *run) detectRename(ctx context.Context, f, previous file) (bool, error) {
	if previous.Name != "" || f.Stamp == "" {
		return false, nil
	}
	identical, err := queryRows[struct{ Name string }](ctx, r.o.Store.DB,
		`SELECT name FROM feed_file WHERE feed = $1 AND sum = $2 AND modified = $3 AND state = 'loaded'`, r.id, f.Sum, f.Modified)
	for _, old := range identical {
		if _, stillListed := r.listed[old.Name]; stillListed {
			continue
		}
		return true, r.writeState(ctx, func(ctx context.Context, tx pgx.Tx, st *state) error {
			st.Published = 0 // so that a snapshot feed copies its staging table again, with the new file name
			var b pgx.Batch
			b.Queue(`UPDATE feed_file SET name = $3, stamp = $4 WHERE feed = $1 AND name = $2`, r.id, old.Name, f.Name, f.Stamp)
			b.Queue(`UPDATE feed_reject SET file = $3 WHERE feed = $1 AND file = $2`, r.id, old.Name, f.Name)
			if err := tx.SendBatch(ctx, &b).Close(); err != nil || !r.replacesFileRows() {
				return err
			}
			return r.table().renameFile(ctx, tx, old.Name, f.Name)
		})
	}
	return false, err
}

// warnIfOutOfOrder returns a remark if the file's rows may replace rows from files with later names. reload is true if a
// user has asked to load the file again.
func (r *run) warnIfOutOfOrder(f file, reload bool) []string {
	correctsOrders := r.To.Events != nil && r.To.Events.Order != "" && !reload
	for name, loaded := range r.listed {
		if loaded && filename.Compare(name, f.Name) > 0 && (r.To.Overwrites() || correctsOrders) {
			return []string{"the file was loaded after files with later names, so its rows replace the matching rows of those files"}
		}
	}
	return nil
}

// exceedsMaxRejects reports whether rejected is more than the share max_rejects of the plan's lines. The small margin keeps
// a rounding error from stopping a file that is exactly at the limit.
func (r *run) exceedsMaxRejects(rejected int64, plan *convert.Plan) bool {
	return float64(rejected) > float64(*r.MaxRejects)*float64(plan.Lines)*(1+1e-9)
}

// newStopError returns the error that stops a feed for too many rejected lines. The message ends with consequence and
// quotes the first of the examples, if there is one.
func (r *run) newStopError(rejected int64, plan *convert.Plan, examples []convert.Reject, consequence string) error {
	text := fmt.Sprintf("%s of %s were rejected, which is more than max_rejects (%g%%), %s",
		words.Count(rejected), words.CountNoun(plan.Lines, "line"), float32(100**r.MaxRejects), consequence)
	if len(examples) > 0 {
		text += fmt.Sprintf("; line %d: %s", examples[0].No, examples[0].Reason)
	}
	return stopError{errors.New(text)}
}

// refuseFile records that nothing was loaded from the file f, and returns cause. previous is the file's earlier record. Unless plan
// is nil, refuseFile also stores the plan's sample of rejected lines.
func (r *run) refuseFile(ctx context.Context, f, previous file, plan *convert.Plan, cause error) error {
	if ctx.Err() != nil {
		return cause
	}
	var sample []convert.Reject
	if f.State, f.Parts = "refused", 0; plan != nil {
		f.Counts, f.Remarks, sample = wire.FeedCounts{Lines: plan.Lines, Rejected: plan.Rejected}, plan.Remarks, plan.Sample
	}
	if err := r.registerFile(ctx, f, previous, sample); err != nil {
		return err
	}
	return cause
}

// registerFileSQL inserts or replaces the record of a file. It replaces a record only if its load attempt is the new attempt ($6)
// or the attempt that the run has read earlier ($12).
const registerFileSQL = `
INSERT INTO feed_file (feed, ` + fileColumns + `) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, 0, $9, $10, $11)
ON CONFLICT (feed, name) DO UPDATE
SET (stamp, modified, sum, load, reading, began, parts, state, counts, remarks) = ($3, $4, $5, $6, $7, $8, 0, $9, $10, $11)
WHERE feed_file.load IN ($6, $12)`

// registerFile replaces the file's previous record with f, deletes the rejected lines that the new load makes obsolete,
// and stores the sample of f's rejected lines. It returns errSuperseded if another run has replaced the record first.
//
// The rejected lines of an earlier refusal are always obsolete. If f begins to load, so are those from the same content, and all
// of the file's rejected lines if the new version replaces all rows of the file (replacesFileRows).
func (r *run) registerFile(ctx context.Context, f, previous file, sample []convert.Reject) error {
	return r.writeState(ctx, func(ctx context.Context, tx pgx.Tx, st *state) error {
		return r.writeFileRecord(ctx, tx, st, f, previous, sample)
	})
}

// writeFileRecord implements registerFile in the transaction tx.
func (r *run) writeFileRecord(ctx context.Context, tx pgx.Tx, st *state, f, previous file, sample []convert.Reject) error {
	tag, err := tx.Exec(ctx, registerFileSQL, r.id, f.Name, f.Stamp, f.Modified, f.Sum, f.Load, f.Reading, f.Began, f.State, f.Counts, sanitizeAll(f.Remarks), previous.Load)
	if err != nil {
		return fmt.Errorf("cannot record the file in feed_file: %w", err)
	} else if tag.RowsAffected() == 0 || st.Running == nil {
		return errSuperseded
	}
	st.Running.File = f.Name
	const deleteOldRejects = `DELETE FROM feed_reject WHERE feed = $1 AND file = $2 AND (sum = '' OR $3 = 'loading' AND (sum = $4 OR $5))`
	if _, err := tx.Exec(ctx, deleteOldRejects, r.id, f.Name, f.State, f.Sum, r.replacesFileRows()); err != nil {
		return err
	}
	unloaded := f // An empty checksum marks the rejected lines of a refused file, which cannot be retried.
	unloaded.Sum = ""
	return storeRejects(ctx, tx, r.id, unloaded, sample)
}
