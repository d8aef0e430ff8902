package source

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/tabular"
)

// A page number or an offset selects rows by their position. If a row is inserted, moved or deleted between two requests, the
// later rows shift, and the next page repeats or skips rows. A shift also changes the last page, and a row that moves to the
// front changes the first page. The paginator therefore reads both pages before and after the others.

// maxSuspects limits the pages that are requested again because the following page repeats one of their rows.
const maxSuspects = 2

// changeWatch holds the early reads that reveal whether the source has changed during the pagination.
type changeWatch struct {
	*addressing

	first, last *pageRead   // last is nil while the first page seems to have all rows.
	suspects    []*pageRead // The pages at whose end the rows may have shifted.
	latest      *pageRead   // The latest page of the pagination that had rows.
	wraps       bool        // The server has sent the first page for a request past the end.
}

// watchPage records a page of the pagination, and finds the last page early. more is true if another page follows. watchPage returns
// false for a short page after the last page, because the pagination could otherwise follow new rows without end.
func (w *paginator) watchPage(ctx context.Context, p *pageRead, more bool) bool {
	if p.at.page == 1 && more {
		if a := w.findAddressing(); a != nil {
			w.watch = &changeWatch{addressing: a, first: p, latest: p}
		}
	}
	c := w.watch
	if c == nil || len(p.rows) == 0 || p == c.first && w.reported.isComplete(1, len(p.rows)) {
		return more
	}
	switch {
	case c.last == nil:
		c.last, c.suspects = p, []*pageRead{p}
		w.reportPages(w.fetchedPages, w.fetchedRows)
		w.findLastPage(ctx)
	case len(c.suspects) <= maxSuspects && slices.Contains(c.latest.rows, p.rows[0]):
		c.suspects = append(c.suspects, c.latest)
	}
	c.latest = p
	return more && (p.at.page <= c.last.at.page+1 || len(p.rows) >= c.pageSize)
}

// findLastPage sets w.watch.last. It starts at the page that the source reports as its last, doubles the distance until
// a page has no rows, and then bisects. Servers refuse a page in many ways, so every failure counts as a page without rows.
func (w *paginator) findLastPage(ctx context.Context) {
	c := w.watch
	page := max(c.last.at.page+1, cmp.Or(w.reported.pageCount.value, (w.reported.total.value+c.pageSize-1)/c.pageSize))
	beyond := maxPages + 1 // The first page that is known to be past the end.
	for step := 1; beyond > c.last.at.page+1 && !c.last.isLast; step *= 2 {
		if page >= beyond {
			page = (c.last.at.page + beyond) / 2
		}
		p, err := w.readAt(ctx, c.locate(page, (page-1)*c.pageSize))
		switch {
		case err != nil, len(p.rows) == 0:
			beyond = page
		case p.digest == c.first.digest:
			beyond, c.wraps = page, true
		case p.digest == c.last.digest: // The server repeats its last page.
			return
		case p.reported.isComplete(page, p.at.offset+len(p.rows)):
			c.last = p
			return
		default:
			c.last, page = p, page+step
		}
	}
}

// hasChanged reports whether rows may have shifted since the first page was read. Rows that were only appended to the last
// page shift nothing, but if the pagination has failed, a new total may be the cause.
func (w *paginator) hasChanged(ctx context.Context, hasFailed bool) (bool, error) {
	c := w.watch
	if c == nil || c.last == nil {
		return false, nil
	}
	witnesses := slices.Compact(slices.Concat([]*pageRead{c.first}, c.suspects, []*pageRead{c.last}))
	for _, before := range witnesses {
		now, err := w.readAt(ctx, before.at)
		if err != nil {
			return false, err
		}
		if !startsWith(now.rows, before.rows) && w.learnVolatileColumns(before, now) {
			for _, p := range append(slices.Clone(witnesses), now) {
				if err := w.hashPage(p); err != nil {
					return false, err
				}
			}
		}
		hasNewSize := now.reported.total != w.reported.total || now.reported.pageCount != w.reported.pageCount
		if !startsWith(now.rows, before.rows) || hasFailed && hasNewSize {
			return true, nil
		}
	}
	return c.latest.at.page > c.last.at.page, nil
}

func startsWith(rows, prefix []uint64) bool {
	return len(rows) >= len(prefix) && slices.Equal(rows[:len(prefix)], prefix)
}

// probeVolatileColumns compares consecutive reads of the first page, which have more rows in common than the reads before and after a pass.
func (w *paginator) probeVolatileColumns(ctx context.Context) error {
	const maxReads = 4
	before := w.watch.first
	for range maxReads {
		now, err := w.readAt(ctx, before.at)
		if err != nil || sharesMostRows(now.rows, before.rows) || w.learnVolatileColumns(before, now) {
			return err
		}
		before = now
	}
	return nil
}

// learnVolatileColumns looks for columns that get new values in every response, such as a signed URL, and excludes them from
// the hashes of rows. It reports whether it found any. The other columns must still tell the rows apart, and must show that
// both reads of the page have mostly the same rows.
func (w *paginator) learnVolatileColumns(before, now *pageRead) bool {
	const minRows = 3 // Fewer rows can agree in the other columns by chance, and so can the few rows of a last page.
	if before.at.page != 1 || len(before.rows) < minRows || len(now.rows) < minRows || before.isOpaque || now.isOpaque {
		return false
	}
	cells, volatile := map[cell]bool{}, map[string]bool{}
	errBefore := w.scanCells(before.response, w.findOuterList(before.response), func(_ tabular.Row, row []cell) {
		for _, c := range row {
			cells[c], volatile[c.column] = true, true
		}
	})
	errNow := w.scanCells(now.response, w.findOuterList(now.response), func(_ tabular.Row, row []cell) {
		for _, c := range row {
			if cells[c] {
				delete(volatile, c.column)
			}
		}
	})
	if errBefore != nil || errNow != nil || len(volatile) == 0 {
		return false
	}
	known, a, b := w.volatile, *before, *now
	maps.Copy(volatile, known)
	w.volatile = volatile
	if w.hashPage(&a) != nil || w.hashPage(&b) != nil || countDistinct(a.rows) < max(minRows, countDistinct(before.rows)) || !sharesMostRows(a.rows, b.rows) {
		w.volatile = known
		return false
	}
	return true
}

func countRows(rows []uint64) map[uint64]int {
	counts := make(map[uint64]int, len(rows))
	for _, row := range rows {
		counts[row]++
	}
	return counts
}

func countDistinct(rows []uint64) int { return len(countRows(rows)) }

// sharesMostRows reports whether at least half of rows are also among others.
func sharesMostRows(rows, others []uint64) bool {
	counts, shared := countRows(others), 0
	for _, row := range rows {
		shared += min(1, counts[row])
	}
	return 2*shared >= len(rows)
}
