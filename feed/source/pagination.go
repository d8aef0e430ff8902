package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular"
)

// paginator fetches all pages of one response, and verifies that none is missing.
type paginator struct {
	*httpSource

	to       *Copy           // Receives the pages.
	at       pagePosition    // The page to request next.
	reported reported        // The row total, page count and has-more flag that the server has reported.
	seen     map[digest]bool // The hash of the rows of each page so far.

	fetchedPages int
	fetchedRows  int
	lastRows     int      // The number of rows on the latest page that had any.
	opener       byte     // The first character of the first page, if that page is JSON or XML.
	root         string   // The root element of the first page, if that page is XML.
	unusedNext   nextPage // A next page that the first page names, but that the feed does not follow.
	hasRepeated  bool     // The pagination has ended at a page that repeats an earlier page.

	watch   *changeWatch // nil if the rows cannot shift between the pages
	scratch *Copy        // Receives the pages that are requested out of turn.
}

// response is one fetched page.
type response struct {
	*http.Response

	body *io.SectionReader
}

// open returns a new reader that starts at the beginning of the page's body.
func (r response) open() *io.SectionReader { return io.NewSectionReader(r.body, 0, r.body.Size()) }

// fetch appends all pages to the copy to, and returns an error if the source has rows that were not fetched.
func (p *httpSource) fetch(ctx context.Context, _ File, to *Copy) error {
	p.canceled = ctx.Err
	w := &paginator{httpSource: p, to: to, at: pagePosition{page: 1, cursor: p.from.FirstCursor}, seen: map[digest]bool{}}
	defer func() {
		if w.scratch != nil {
			_ = w.scratch.Close() // The file is temporary.
		}
	}()
	walkErr := w.walkPages(ctx) // A change of the source can also be the cause of an error.
	switch changed, err := w.hasChanged(ctx, walkErr != nil); {
	case changed:
		return w.rereadPages(ctx, walkErr)
	case walkErr == nil && err != nil:
		return fmt.Errorf("cannot check whether the source has changed between the pages: %w", err)
	}
	return walkErr
}

// walkPages requests each page once, in order.
func (w *paginator) walkPages(ctx context.Context) error {
	for ; w.at.page <= maxPages; w.at.page++ {
		r, err := w.fetchPage(ctx, w.at, w.to)
		var more bool
		switch {
		case err == nil:
			more, err = w.readPage(ctx, r)
		case w.at.page == 1:
			return err
		case w.isPastEnd(err):
			err = nil
		}
		if err != nil {
			return fmt.Errorf("page %d: %w", w.pageNumber(w.at), err)
		}
		if !more {
			return w.verifyComplete(ctx)
		}
		w.reportPages(w.fetchedPages, w.fetchedRows)
	}
	return fmt.Errorf("the source has more than %s pages: request larger pages", words.Count(maxPages))
}

func (p *httpSource) reportPages(pages, rows int) {
	if p.o.Progress != nil {
		p.o.Progress(pages, rows)
	}
}

// fetchPage appends the page at a position to a copy.
func (p *httpSource) fetchPage(ctx context.Context, at pagePosition, to *Copy) (response, error) {
	resp, err := p.download(ctx, at, to) //nolint:bodyclose // download closes the body.
	if err != nil {
		return response{}, err
	}
	return response{resp, to.Pages[len(to.Pages)-1]}, nil
}

// pageNumber returns the value of {{page}} at a position.
func (p *httpSource) pageNumber(at pagePosition) int {
	if p.from.FirstPage != nil {
		return at.page - 1 + *p.from.FirstPage
	}
	return at.page
}

// isNumbered reports whether the client, and not the server, determines the address of the next page.
func (p *httpSource) isNumbered() bool {
	return p.from.Next == "" && (p.from.Uses("page") || p.from.Uses("offset"))
}

// isPastEnd reports whether err is a server's refusal to serve a page after the end that the server has reported.
func (w *paginator) isPastEnd(err error) bool {
	return isRefusal(err) && w.reported.isComplete(w.fetchedPages, w.fetchedRows)
}

// isRefusal reports whether err has a status with which servers refuse a page that does not exist.
func isRefusal(err error) bool {
	refused, ok := errors.AsType[*statusError](err)
	if !ok {
		return false
	}
	switch refused.status {
	case http.StatusBadRequest, http.StatusNotFound, http.StatusRequestedRangeNotSatisfiable, http.StatusUnprocessableEntity:
		return true
	}
	return false
}

// readPage counts a page, moves w.at to the next page, and reports whether there is a next page.
func (w *paginator) readPage(ctx context.Context, r response) (more bool, err error) {
	if w.at.page == 1 {
		w.recordFormat(r)
	}
	if err := w.checkExpected(r); err != nil {
		return false, err
	}
	if pastEnd, err := w.checkPageError(r); pastEnd || err != nil {
		return false, err
	}
	hadMore := w.reported.hasMore
	if err := w.readReported(r); err != nil {
		return false, err
	}
	var next string
	if !w.isNumbered() {
		if next, err = w.findNext(r); err != nil {
			return false, err
		}
	}
	if r.body.Size() == 0 && next == "" {
		return false, w.checkEmptyBody(ctx, r)
	}
	if w.at.page == 1 && next == "" && !w.isNumbered() && w.reported.total.source == "" {
		w.fetchedPages = 1 // A download without pagination can be large, so its rows are not counted here.
		return false, nil
	}
	rows, err := w.summarizeRows(r)
	if err != nil {
		return false, err
	}
	if rows.count == 0 && w.reported.hasMore.source == "" { // Such a page does not revoke the previous page's report.
		w.reported.hasMore = hadMore
	}
	read := &pageRead{response: r, at: w.at}
	read.setRows(rows)
	if more, err = w.acceptPage(r, next, rows); err == nil && !w.hasRepeated {
		more = w.watchPage(ctx, read, more)
	}
	return more, err
}

// recordFormat remembers the first page's opening character and XML root, with which later pages are compared.
func (w *paginator) recordFormat(r response) {
	w.opener = findOpener(r)
	if names := findEnvelope(r); len(names) > 0 {
		w.root = names[0]
	}
}

// acceptPage counts a page unless it repeats an earlier page, and reports whether there is a next page. next is the
// cursor or URL of the next page, or "" if the page names none.
func (w *paginator) acceptPage(r response, next string, rows rowSummary) (more bool, err error) {
	more = (next != "" || w.isNumbered()) && !w.reported.isLastPage(w.fetchedPages+1)
	if (more || w.isNumbered()) && rows.count > 0 && w.seen[rows.digest] {
		return false, w.dropRepeatedPage()
	}
	w.countPage(rows)
	if !more {
		return false, nil
	}
	return w.advance(r, next, rows.count)
}

func (w *paginator) countPage(rows rowSummary) {
	w.fetchedPages++
	w.fetchedRows += rows.count
	if rows.count > 0 {
		w.seen[rows.digest], w.lastRows = true, rows.count
	}
}

// checkExpected returns an error if a page that is not empty lacks one of the values in from.expect.
func (p *httpSource) checkExpected(r response) error {
	for _, want := range p.from.Expect {
		if got, err := tabular.Find(r.open(), want.Name); got != want.Value && r.body.Size() > 0 {
			return errors.Join(fmt.Errorf("%s is %.100q, but from.expect requires %q", want.Name, got, want.Value), err)
		}
	}
	return nil
}

// findNext returns the cursor or the URL of the next page, or "" if the page names none. On the first page, it also
// records a next page that the feed does not follow in w.unusedNext, or adds a warning if from.next finds nothing.
func (w *paginator) findNext(r response) (next string, err error) {
	if w.ignoresNext {
		return "", nil
	}
	if w.from.Next == "" {
		if next = findNextLink(r.Header.Values("Link")); next == "" && w.at.page == 1 {
			w.unusedNext = w.detectNextPage(r)
		}
		return next, nil
	}
	if list, field, ok := w.from.LastRowCursor(); ok {
		return w.findLastRowCursor(r, list, field)
	}
	if next, err = findValue(r, w.from.Next); next == "false" {
		next = ""
	}
	if next == "" && w.at.page == 1 {
		w.to.Remarks = append(w.to.Remarks, "only one page was fetched, because the response has no value at "+w.from.Next+": if the source has more pages, correct from.next")
	}
	return next, err
}

// advance moves w.at past a page with the given number of rows, and reports whether another page follows.
func (w *paginator) advance(r response, next string, rows int) (more bool, err error) {
	w.at.offset += rows
	if w.isNumbered() || next == w.at.cursor { // With a constant cursor, the server keeps track of the position.
		return rows > 0, nil
	}
	if w.at.cursor = next; w.from.Uses("cursor") {
		return true, nil
	}
	first := r.Request
	for first.Response != nil {
		first = first.Response.Request
	}
	link, err := first.URL.Parse(next)
	if err != nil || !strings.ContainsAny(next, "/?") {
		return false, fmt.Errorf("the value at %s is not a URL: if the value is a cursor, put {{cursor}} in the request", w.from.Next)
	}
	if !strings.EqualFold(link.Hostname(), first.URL.Hostname()) {
		return false, fmt.Errorf("the next page is on another host, %s, to which xpd does not send this feed's credentials", link.Host)
	}
	link.Scheme, link.Host = first.URL.Scheme, first.URL.Host // A server behind a proxy may not know its public address.
	w.at.link = link
	return true, nil
}

// repeatedPageRemark starts the remark on a pagination that has ended at a repeated page.
const repeatedPageRemark = "pagination ended at page"

// dropRepeatedPage removes the latest page from the copy, because it repeats an earlier page. Some servers do that for every
// request past the end. dropRepeatedPage returns an error if the repetition points to a mistake in the pagination settings.
func (w *paginator) dropRepeatedPage() error {
	w.to.Pages, w.hasRepeated = w.to.Pages[:len(w.to.Pages)-1], true
	switch {
	case w.reported.isComplete(w.fetchedPages, w.fetchedRows):
	case w.at.page == 2 && w.from.Next == "":
		return errors.New("the page is the same as the first page, so nothing was loaded. Check the name of the pagination parameter in the request. " +
			"If new rows shift the pages during a run, request the oldest rows first")
	case w.at.page == 2 && w.from.Uses("cursor") && isPageURL(w.at.cursor):
		return fmt.Errorf("the page is the same as the first page, because %s is a URL and not a cursor. Remove {{cursor}} from the request, so that xpd follows the URL", w.from.Next)
	default:
		w.to.Remarks = append(w.to.Remarks, fmt.Sprintf(repeatedPageRemark+" %d, which repeats the rows of an earlier page. If the source has more rows, check the pagination settings under from", w.pageNumber(w.at)))
	}
	return nil
}
