package source

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/words"
)

// checkEmptyBody returns an error if a response without a body stands for a lost page, and not for the end. With numbered pages,
// it may request the following page, and the empty page is lost if that page has new rows. Otherwise the page is lost if a JSON or
// XML page was expected, unless the status is 204 or the source has confirmed that all rows were fetched.
func (w *paginator) checkEmptyBody(ctx context.Context, r response) error {
	const emptyResponseFormat = "the response is empty (HTTP %d), but %s, so rows are missing. If the next run fails too, check the server"
	if w.at.page == 1 {
		w.fetchedPages = 1
	}
	if !w.isNumbered() {
		isDocument := w.o.Feed.Read.Rows != "" || w.opener == '[' || w.opener == '<' || w.opener == '{' && w.from.Next != ""
		expectsPage := w.at.page > 1 || w.from.Next != ""
		if isDocument && r.StatusCode != http.StatusNoContent && expectsPage && !w.reported.isComplete(w.fetchedPages, w.fetchedRows) {
			return fmt.Errorf(emptyResponseFormat, r.StatusCode, "the page should contain rows or mark the end")
		}
		return nil
	}
	if w.reported.total.source != "" && w.fetchedRows <= w.reported.total.value || !w.from.Uses("page") && w.lastRows == 0 {
		return nil // Either the total reveals a lost page, or the offset of the following page is unknown.
	}
	if _, found := w.probePage(ctx, pagePosition{page: w.at.page + 1, offset: w.at.offset + w.lastRows}); found {
		return fmt.Errorf(emptyResponseFormat, r.StatusCode, "the following page has rows")
	}
	return ctx.Err()
}

// probePage requests a page without adding it to the download, and reports whether the page has rows that differ from every fetched
// page. Servers refuse a page that does not exist in many ways, so every failure counts as a page without rows.
func (w *paginator) probePage(ctx context.Context, at pagePosition) (rowSummary, bool) {
	scratch, err := NewCopy(w.o.Dir)
	if err != nil {
		return rowSummary{}, false
	}
	defer scratch.Close()
	scratch.reportProgress = w.to.reportProgress
	r, err := w.fetchPage(ctx, at, scratch)
	if err != nil || w.checkExpected(r) != nil || w.opener != 0 && findOpener(r) != w.opener {
		return rowSummary{}, false
	}
	rows, err := w.summarizeRows(r)
	return rows, err == nil && rows.count > 0 && !w.seen[rows.digest]
}

// verifyComplete returns an error if the source has more rows than were fetched.
func (w *paginator) verifyComplete(ctx context.Context) error {
	advice := "Check the pagination settings under from"
	guessesFirstPage := w.from.Uses("page") && w.from.FirstPage == nil
	if guessesFirstPage {
		advice = "If the source numbers its pages from 0, set from.first_page to 0. Otherwise check the pagination settings under from"
	}
	const incompleteFormat = "fetched %s, but the source reports %s in %s, so nothing was loaded. %s, or set from.%s to %s to ignore that value"
	switch r := w.reported; {
	case w.unusedNext.source != "" && !r.isComplete(w.fetchedPages, w.fetchedRows):
		return w.unusedNext.newError()
	case w.fetchedRows < r.total.value:
		return fmt.Errorf(incompleteFormat, words.CountNoun(w.fetchedRows, "row"), words.Count(r.total.value), r.total.source, advice, "total", feed.NotReported)
	case w.fetchedPages < r.pageCount.value:
		return fmt.Errorf(incompleteFormat, words.CountNoun(w.fetchedPages, "page"), words.Count(r.pageCount.value), r.pageCount.source, advice, "page_count", feed.NotReported)
	case r.hasMore.value == 1: // 1 means true.
		advice = "If the cursor is the ID of the last row, set from.next to a path such as data[-1].id. Otherwise check the pagination settings under from"
		return fmt.Errorf(incompleteFormat, words.CountNoun(w.fetchedPages, "page"), "more", r.hasMore.source, advice, "has_more", feed.NotReported)
	case guessesFirstPage && (r.total.value == 0 || r.total.value != w.fetchedRows) && w.hasPageZero(ctx):
		return errors.New("page 0 has rows that the pages from 1 lack, so nothing was loaded. Set from.first_page to 0, or to 1 to ignore page 0")
	}
	return ctx.Err()
}

// hasPageZero reports whether the source has a page 0 with its own rows. Many servers treat page 0 as page 1, and rows
// may have arrived during the run, so page 0 is also compared with a fresh page 1.
func (w *paginator) hasPageZero(ctx context.Context) bool {
	pageZero, found := w.probePage(ctx, pagePosition{page: 0})
	if !found {
		return false
	}
	pageOne, _ := w.probePage(ctx, pagePosition{page: 1})
	return !pageZero.overlaps(pageOne)
}
