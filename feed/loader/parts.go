package loader

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/panics"
)

// storeParts stores the remaining parts of a file. It converts each part while the previous part is being stored.
// reload is true if a user has asked to load the file again.
func (r *run) storeParts(ctx context.Context, f file, plan *convert.Plan, reload bool) error {
	stored := make(chan error, 1)
	stored <- nil
	err := plan.Parts(ctx, r.o.PartLines, f.Parts, func(no int, part *convert.Part, last bool) error {
		if err := <-stored; err != nil {
			stored <- nil
			return err
		}
		go func() {
			stored <- panics.Catch(ctx, "feed "+r.Name, func() error {
				return r.storePart(ctx, part, reload, partRecorder{run: r, file: f, plan: plan, no: no, part: part, last: last}.storeOnce)
			})
		}()
		return nil
	})
	if failed := <-stored; failed != nil {
		return failed
	}
	return err
}

// partRecorder records the progress of a file in the transaction that stores one of its parts.
type partRecorder struct {
	run  *run
	file file
	plan *convert.Plan
	no   int // the part's number within the file, from 0
	part *convert.Part
	last bool // the part is the file's last

	ignoresMaxRejects bool // a user has accepted the rejected lines
}

// storeOnce is a storeHook that stores the part and its rejected lines, and updates the file's record and st, unless the part is
// already stored. It stops the feed if the part takes the file beyond max_rejects.
func (rec partRecorder) storeOnce(ctx context.Context, tx pgx.Tx, st *state, store func() (experiment.ImportResult, error)) error {
	r, f := rec.run, rec.file
	err := tx.QueryRow(ctx, `SELECT parts, counts, remarks FROM feed_file WHERE feed = $1 AND name = $2 AND load = $3`, r.id, f.Name, f.Load).
		Scan(&f.Parts, &f.Counts, &f.Remarks)
	switch {
	case errors.Is(err, pgx.ErrNoRows), err == nil && f.Parts < rec.no:
		return errSuperseded
	case err != nil, f.Parts > rec.no:
		return err
	case r.To.IsSnapshot(), r.replacesFileRows() && !f.isBlank(): // a snapshot of only blank files is not published
		if err := r.table().deleteStaleRows(ctx, tx, f.Name, rec.part, rec.last); err != nil {
			return err
		}
	}
	result, err := store()
	if err != nil {
		return err
	}
	counts, rejects := countOutcomes(rec.part, result)
	// The database can reject further lines, such as conflicting assignments, and so exceed max_rejects in the middle of a file.
	if before := f.Counts.Rejected; !rec.ignoresMaxRejects && !r.exceedsMaxRejects(before, rec.plan) && r.exceedsMaxRejects(before+counts.Rejected, rec.plan) {
		stop := r.newStopError(before+counts.Rejected, rec.plan, rejects[len(rejects)-1:], "and the earlier lines are already loaded")
		st.Stopped = sanitize(f.Name + ": " + stop.Error())
	}
	if err := storeRejects(ctx, tx, r.id, f, rejects[:min(int64(len(rejects)), max(0, maxStoredRejects-f.Counts.Rejected))]); err != nil {
		return err
	}
	addCounts(&f.Counts, counts)
	if st.recordPart(counts, r.o.Store.Now()); rec.last {
		f.State = "loaded"
		st.Running.Files++
	}
	_, err = tx.Exec(ctx, `UPDATE feed_file SET parts = parts + 1, counts = $3, state = $4, remarks = $5 WHERE feed = $1 AND name = $2`,
		r.id, f.Name, f.Counts, f.State, appendRemarks(f.Remarks, result.Remarks))
	return err
}

// maxRemarks bounds the remarks of one file. Every part can add some.
const maxRemarks = 20

// appendRemarks appends the new texts in more to remarks, up to maxRemarks in total, and sanitizes the result for PostgreSQL.
func appendRemarks(remarks, more []string) []string {
	for _, text := range more {
		if len(remarks) < maxRemarks && !slices.Contains(remarks, text) {
			remarks = append(remarks, text)
		}
	}
	return sanitizeAll(remarks)
}

// countOutcomes returns the counts and all rejected lines of a stored part.
func countOutcomes(part *convert.Part, result experiment.ImportResult) (wire.FeedCounts, []convert.Reject) {
	rejects := slices.Clone(part.Rejects)
	for _, r := range result.Rejected {
		rejects = append(rejects, convert.Reject{Line: part.From[r.Row], Reason: r.Reason})
	}
	return wire.FeedCounts{
		Lines: part.Lines, Rows: int64(result.Inserted), Present: int64(result.Present), Rejected: int64(len(rejects)),
		Corrected: int64(result.Corrected), Moved: int64(result.Moved),
	}, rejects
}
