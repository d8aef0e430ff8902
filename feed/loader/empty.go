package loader

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/xpd-platform/xpd/feed/convert"
)

// blankRemark marks a file that contains only white space after decompression, which a failed export may leave behind.
// The text is stored in feed_file and compared later, so do not change it.
const blankRemark = "the file has no content"

// isBlank reports whether the file has no bytes, or only white space.
func (f file) isBlank() bool { return f.Sum == emptySum() || slices.Contains(f.Remarks, blankRemark) }

// checkEmptyFile fails if a file without lines would delete rows only because read.rows matches nothing
// in the file. It adds blankRemark to the plan of a blank file.
func (r *run) checkEmptyFile(ctx context.Context, name string, pages []*io.SectionReader, plan *convert.Plan) error {
	if plan.Lines > 0 || !r.replacesFileRows() {
		return nil
	}
	blank, mismatch := r.converter.InspectEmpty(pages)
	if blank {
		plan.Remarks = []string{blankRemark}
	}
	if mismatch == nil {
		return nil
	}
	if !r.To.IsSnapshot() {
		if stored, err := r.hasRowsFrom(ctx, name); err != nil || !stored {
			return err
		}
	}
	return fmt.Errorf("read.rows (%s) matches nothing in the file: %w. The rows of %s are unchanged. "+
		"Correct read.rows or the export. An export without rows must be an empty JSON list or an empty XML root element", r.Read.Rows, mismatch, r.To)
}

// hasRowsFrom reports whether the table contains rows of a file.
func (r *run) hasRowsFrom(ctx context.Context, name string) (bool, error) {
	if err := r.prepareDestination(ctx); err != nil {
		return false, err
	}
	rows, err := queryRows[struct{ Line int64 }](ctx, r.o.Store.DB, `SELECT _line FROM `+r.table().name()+` WHERE _feed = $1 AND _file = $2 LIMIT 1`, r.Name, name)
	return len(rows) > 0, err
}
