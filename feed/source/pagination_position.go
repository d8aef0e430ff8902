package source

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// pageRead is one response for a numbered page. Two reads of the same page differ if the source has changed in between.
type pageRead struct {
	response

	at       pagePosition
	rows     []uint64 // The hash of each row. The page has no rows if it is past the end.
	digest   digest
	isOpaque bool     // The hashes describe the whole page, and not its single rows.
	reported reported // What this response reports.
	isLast   bool     // The response ends the pagination.
}

func (p *pageRead) setRows(rows rowSummary) {
	if p.rows, p.digest, p.isOpaque = rows.hashes, rows.digest, len(rows.hashes) != rows.count; p.isOpaque {
		p.rows = slices.Repeat([]uint64{rows.digest.shorten()}, rows.count)
	}
}

// isAlignedWith reports whether two reads of a page have the same rows in the same places, apart from updates of inner rows.
func (p *pageRead) isAlignedWith(other *pageRead) bool {
	if p.at.page != other.at.page || len(p.rows) != len(other.rows) {
		return false
	}
	var updated int
	for i, row := range p.rows {
		if row == other.rows[i] {
			continue
		}
		hasMoved := slices.Contains(p.rows, other.rows[i]) || slices.Contains(other.rows, row)
		if updated++; hasMoved || i == 0 || i == len(p.rows)-1 || 2*updated > len(p.rows) {
			return false
		}
	}
	return true
}

// addressing computes the position of any page, for a source that counts pages or rows.
type addressing struct {
	pageSize int // The number of rows on the first page.

	link      *url.URL // The URL of the second page, if the source links its pages.
	parameter string   // The query parameter of link that selects the page.
	second    int      // The parameter's value for the second page.
	step      int      // The parameter's increase per page.
}

// findAddressing returns the addressing of the source, or nil if the source uses cursors. w.at must be the second page.
func (w *paginator) findAddressing() *addressing {
	a := &addressing{pageSize: w.fetchedRows, link: w.at.link}
	switch {
	case a.pageSize == 0:
		return nil
	case w.isNumbered():
		return a
	case a.link == nil:
		return nil
	}
	for pair := range strings.SplitSeq(a.link.RawQuery, "&") {
		name, value, _ := strings.Cut(pair, "=")
		a.parameter = name
		a.second, _ = strconv.Atoi(value)
		name, _ = url.QueryUnescape(strings.ToLower(name))
		switch name {
		case "page", "page[number]", "page_number", "pagenumber":
			if a.step = 1; a.second == 1 || a.second == 2 {
				return a
			}
		case "offset", "page[offset]", "skip", "$skip", "start":
			if a.step = a.pageSize; a.second == a.pageSize {
				return a
			}
		}
	}
	return nil
}

// locate returns the position of a page that follows the given number of rows.
func (a *addressing) locate(page, rowsBefore int) pagePosition {
	at := pagePosition{page: page, offset: rowsBefore}
	if a.link == nil || page == 1 {
		return at
	}
	pairs := strings.Split(a.link.RawQuery, "&")
	for i, pair := range pairs {
		if strings.HasPrefix(pair, a.parameter+"=") {
			pairs[i] = a.parameter + "=" + strconv.Itoa(a.second+(page-2)*a.step)
		}
	}
	at.link = new(*a.link)
	at.link.RawQuery = strings.Join(pairs, "&")
	return at
}

// readAt requests a page into w.scratch. If the source reports its size or links its pages, a refused page has no rows,
// because such a source may refuse every page after its last.
func (w *paginator) readAt(ctx context.Context, at pagePosition) (*pageRead, error) {
	if w.scratch == nil {
		scratch, err := NewCopy(w.o.Dir)
		if err != nil {
			return nil, err
		}
		w.scratch, scratch.reportProgress = scratch, w.to.reportProgress
	}
	mayRefuse := at.page > 1 && (!w.isNumbered() || w.reported.total.source+w.reported.pageCount.source+w.reported.hasMore.source != "")
	r, err := w.fetchPage(ctx, at, w.scratch)
	if isRefusal(err) && mayRefuse || err == nil && r.body.Size() == 0 {
		return &pageRead{at: at}, nil
	} else if err != nil {
		return nil, err
	}
	if err := w.checkExpected(r); err != nil {
		return nil, err
	}
	p := &pageRead{response: r, at: at}
	rowsErr := w.hashPage(p)
	if len(p.rows) > 0 && w.from.Error == "" {
		return p, w.describePage(p)
	}
	switch found, err := w.findPageError(r); {
	case err != nil:
		return nil, err
	case found.source != "" && len(p.rows) == 0 && mayRefuse:
		return p, nil
	case found.source != "":
		return nil, found.newError()
	case len(p.rows) == 0:
		return p, rowsErr
	}
	return p, w.describePage(p)
}

// hashPage sets the hashes of a page's rows.
func (w *paginator) hashPage(p *pageRead) error {
	if p.body == nil {
		return nil
	}
	rows, err := w.summarizeRows(p.response)
	if err == nil {
		p.setRows(rows)
	}
	return err
}

// describePage reads what a page reports about the size of the source. It looks only for the values that the first page had.
func (w *paginator) describePage(p *pageRead) (err error) {
	total, pageCount, hasMore := w.listReportSettings()
	find := func(s reportSetting, first reportedValue) (value reportedValue) {
		if first.source != "" && err == nil {
			s.paths = []string{first.source}
			value, err = w.findReported(p.response, s)
		}
		return value
	}
	p.reported = reported{find(total, w.reported.total), find(pageCount, w.reported.pageCount), find(hasMore, w.reported.hasMore)}
	p.isLast = p.reported.isLastPage(p.at.page)
	switch {
	case err != nil, w.isNumbered():
	case w.from.Next == "":
		p.isLast = p.isLast || findNextLink(p.Header.Values("Link")) == ""
	default:
		var next string
		next, err = findValue(p.response, w.from.Next)
		p.isLast = p.isLast || next == "" || next == "false"
	}
	return err
}
