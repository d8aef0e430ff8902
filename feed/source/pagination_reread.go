package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/feed/internal/paging"
	"github.com/xpd-platform/xpd/tabular"
)

const (
	// maxChains limits how often all pages are read in search of a single version of each row.
	maxChains = 4

	changedRemark = "the source changed between two page requests, so xpd read the pages again. Rows that changed during the run may arrive only with the next run"
)

// rereadPages replaces the download with verified pages. walkErr is the result of the first pass. If the source is too busy, the
// pages of the first pass stay, with a remark, unless repeated or missing rows would damage the destination.
func (w *paginator) rereadPages(ctx context.Context, walkErr error) error {
	segments, err := w.readSegments(ctx)
	switch {
	case errors.Is(err, errTooBusy) && (walkErr != nil || w.addsUpRows() || w.o.Feed.To.IsSnapshot()):
		return errors.Join(fmt.Errorf("%w, so nothing was loaded. Request larger pages, sort the rows by their ID, or use a cursor", err), walkErr)
	case errors.Is(err, errTooBusy):
		w.to.Remarks = append(w.to.Remarks, paging.UnverifiedRemark)
		return nil
	case err != nil:
		return err
	}
	w.to.reset()
	w.to.Remarks = append(slices.DeleteFunc(w.to.Remarks, func(text string) bool { return strings.HasPrefix(text, repeatedPageRemark) }), changedRemark)
	for _, s := range segments {
		if err := w.addSegment(s); err != nil {
			return err
		}
	}
	return nil
}

// addsUpRows reports whether two versions of a row would both count at the feed's destination.
func (w *paginator) addsUpRows() bool {
	to := w.o.Feed.To
	return to.Events != nil && to.Events.SumLines || to.Table != nil && len(to.Table.Key) == 0
}

// readSegments reads the rows of a source that is changing.
func (w *paginator) readSegments(ctx context.Context) ([]segment, error) {
	if err := w.probeVolatileColumns(ctx); err != nil {
		return nil, err
	}
	var earlier []segment
	for range maxChains {
		b := w.newChainBuilder()
		c, err := b.build(ctx)
		if err != nil {
			return nil, err
		}
		end := *w
		end.reported, end.fetchedPages, end.fetchedRows = c.reported, c.at.page, c.at.offset+len(c.rows)
		if err := end.verifyComplete(ctx); err != nil {
			return nil, err
		}
		segments := c.listSegments(maxPages)
		switch {
		case !b.sawChange || len(segments) == 1:
			return segments, nil
		case !w.addsUpRows():
			return b.appendNewFirstRows(ctx, segments)
		case earlier != nil:
			if trimmed := w.trimNewLastRows(segments, joinRows(earlier)); trimmed != nil {
				return trimmed, nil
			}
		}
		earlier = segments
	}
	return nil, errTooBusy
}

// appendNewFirstRows appends the rows that have moved to the front of the source, where a list with the newest rows first puts a changed row.
func (b *chainBuilder) appendNewFirstRows(ctx context.Context, segments []segment) ([]segment, error) {
	known := countRows(joinRows(segments))
	for page := 1; ; page++ {
		p, err := b.read(ctx, page)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(p.rows, func(row uint64) bool { return known[row] > 0 }); i >= 0 || len(p.rows) == 0 {
			return append(segments, segment{p, max(0, i)}), nil
		}
		if segments, b.offsets[page+1] = append(segments, segment{p, len(p.rows)}), p.at.offset+len(p.rows); p.isLast {
			return segments, nil
		}
	}
}

// trimNewLastRows removes the rows at the end that an earlier pass did not have. A list with the oldest rows first puts a changed
// row there, whose older version may be on an earlier page. trimNewLastRows returns nil if it cannot tell where the new rows start.
func (w *paginator) trimNewLastRows(segments []segment, earlier []uint64) []segment {
	counts := countRows(earlier)
	var last, keep int
	for i, s := range segments {
		for j, row := range s.rows[:s.keep] {
			if counts[row]--; counts[row] >= 0 {
				last, keep = i, j+1
			}
		}
	}
	// An unchanged row can get another hash on another page, if the hash covers the whole page or the XML elements around the row.
	hashesVary := w.opener == '<' || slices.ContainsFunc(segments, func(s segment) bool { return s.isOpaque })
	if keep == 0 || hashesVary && segments[last].rows[keep-1] != earlier[len(earlier)-1] {
		return nil
	}
	return append(segments[:last], segment{segments[last].pageRead, keep})
}

// addSegment copies a page to the download, and limits the page to the lines of the segment.
func (w *paginator) addSegment(s segment) error {
	if s.body == nil || s.keep == 0 && len(s.rows) > 0 {
		return nil
	}
	if err := w.to.Add(s.open()); err != nil || s.keep == len(s.rows) {
		return err
	}
	lines, err := w.countLines(s)
	w.to.limitLastPage(lines)
	return err
}

// countLines returns the number of lines in the rows of a segment. A row has several lines if read.rows names a nested list.
func (w *paginator) countLines(s segment) (int, error) {
	path, list := w.o.Feed.Read.Rows, w.findOuterList(s.response)
	if list == path {
		return s.keep, nil
	}
	var items []string
	if err := w.scanRows(s.response, list, nil, func(_ *tabular.Table, row tabular.Row) { items = append(items, row.Raw) }); err != nil {
		return 0, err
	}
	text, lines := "["+strings.Join(items[:s.keep], ",")+"]", 0
	t, err := tabular.Open(strings.NewReader(text), tabular.Options{Rows: strings.TrimPrefix(path[len(list):], "."), Canceled: w.canceled, TempDir: w.o.Dir})
	err = visitRows(t, err, func(*tabular.Table, tabular.Row) { lines++ })
	return lines, err
}
