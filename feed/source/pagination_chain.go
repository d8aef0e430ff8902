package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Once a source has changed, the paginator reads all pages again, and accepts a page only with evidence that the page continues
// the rows before it. Either the page starts with rows that are already read, or both pages stay the same over several requests.
// Like pagination with a cursor, this yields each unchanged row once.

const (
	// calmReads is the number of consecutive repeated reads without a change after which the source counts as quiet. Fewer reads
	// could hide insertions and deletions that alternate.
	calmReads = 8
	// endReads is the number of times that the page after a full page must be empty.
	endReads = 4
	// searchedPages is how many of a chain's last pages are searched for the start of another page.
	searchedPages = 8

	baseRequests, requestsPerPage = 100, 20 // The limit of requests for one chain.
)

var errTooBusy = errors.New("the source changes faster than xpd can verify its pages")

// chain is a sequence of rows without gaps or repetitions: the rows of parent, up to row keep of parent's page, and then one whole page.
type chain struct {
	*pageRead

	parent *chain // nil for the first page
	keep   int
}

// segment is the first keep rows of a page.
type segment struct {
	*pageRead

	keep int
}

// listSegments returns up to limit of the chain's last pages, in the order of their rows.
func (c *chain) listSegments(limit int) (segments []segment) {
	for keep := len(c.rows); c != nil && len(segments) < limit; c, keep = c.parent, c.keep {
		segments = append(segments, segment{c.pageRead, keep})
	}
	slices.Reverse(segments)
	return segments
}

func joinRows(segments []segment) (rows []uint64) {
	for _, s := range segments {
		rows = append(rows, s.rows[:s.keep]...)
	}
	return rows
}

// splice returns the chain that continues with p from the row at which p starts, or nil if that row is not among the chain's last
// `within` rows. A single row is no evidence, because rows can be identical, so the match must include two different rows and be unique.
func (c *chain) splice(p *pageRead, within int) *chain {
	second := slices.IndexFunc(p.rows, func(row uint64) bool { return row != p.rows[0] })
	if second < 0 {
		return nil
	}
	rows, overlap := joinRows(c.listSegments(searchedPages)), 0
	for i := max(0, len(rows)-within); i < len(rows); i++ {
		if startsWith(rows[i:], p.rows[:second+1]) && sharesMostRows(rows[i:min(i+len(p.rows), len(rows))], p.rows) {
			if overlap > 0 {
				return nil
			}
			overlap = len(rows) - i
		}
	}
	if overlap == 0 {
		return nil
	}
	keep := len(c.rows) - overlap
	for keep <= 0 && c.parent != nil {
		c, keep = c.parent, keep+c.keep
	}
	return &chain{p, c, keep}
}

// chainBuilder reads the pages of a changing source into one chain.
type chainBuilder struct {
	*paginator

	requestsLeft int
	offsets      map[int]int // The number of rows before each page.
	pageSize     int         // The largest number of rows on a page.
	calm         int         // The number of repeated reads since the last read that showed a change.
	firstRows    []uint64    // The rows of the latest read of the first page.
	sawChange    bool
}

func (w *paginator) newChainBuilder() *chainBuilder {
	pages := max(w.fetchedPages, w.watch.last.at.page)
	return &chainBuilder{paginator: w, requestsLeft: baseRequests + requestsPerPage*pages, offsets: map[int]int{}, pageSize: w.watch.pageSize}
}

func (b *chainBuilder) read(ctx context.Context, page int) (*pageRead, error) {
	if b.requestsLeft--; b.requestsLeft < 0 {
		return nil, errTooBusy
	}
	at := b.watch.locate(page, b.offsets[page])
	p, err := b.readAt(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("page %d: %w", b.pageNumber(at), err)
	}
	if page == 1 {
		b.firstRows = p.rows
	}
	if len(p.rows) > 0 {
		b.seen[p.digest], b.pageSize = true, max(b.pageSize, len(p.rows))
	}
	return p, nil
}

// build reads all pages.
func (b *chainBuilder) build(ctx context.Context) (*chain, error) {
	first, err := b.read(ctx, 1)
	c := &chain{pageRead: first}
	for isEnd := false; err == nil && !isEnd; {
		b.reportPages(c.at.page, c.at.offset+len(c.rows))
		c, isEnd, err = b.extend(ctx, c)
	}
	return c, err
}

// compare reports whether two reads of a page are aligned, and records the result. It discards the body of a repeated read.
func (b *chainBuilder) compare(before, now *pageRead) bool {
	if !before.isAlignedWith(now) {
		b.calm, b.sawChange = 0, true
		return false
	}
	b.calm++
	b.scratch.discardIfLast(now.body)
	return true
}

// extend returns a chain that ends with the page after c's last page, or true if no rows follow. It requests both pages in turn.
func (b *chainBuilder) extend(ctx context.Context, c *chain) (_ *chain, isEnd bool, err error) {
	var (
		chains     = []*chain{c} // One for each read of the current page.
		following  []*pageRead   // The different reads of the next page.
		next       *pageRead
		same, ends int // The consecutive equal reads, and the consecutive reads of the next page that marked the end.
	)
	for !c.isLast && len(c.rows) > 0 {
		b.offsets[c.at.page+1] = c.at.offset + len(c.rows)
		p, err := b.read(ctx, c.at.page+1)
		if err != nil {
			return nil, false, err
		}
		if same++; next == nil || !b.compare(next, p) {
			next, same = p, 0
		}
		isRepeated, err := b.isRepeatedPage(ctx, c, next)
		switch {
		case err != nil:
			return nil, false, err
		case len(next.rows) == 0 || isRepeated:
			if ends++; c.isEndConfirmed(ends, same, isRepeated) {
				return c, true, nil
			}
		case same >= 2 && b.calm >= calmReads:
			return &chain{next, c, len(c.rows)}, false, nil
		default:
			following, ends = slices.Compact(append(following, next)), 0
		}
		again, err := b.readAgain(ctx, c)
		switch {
		case err != nil:
			return nil, false, err
		case b.endsWithShortPage(c, again, ends > 0):
			return c, true, nil
		case b.compare(c.pageRead, again.pageRead):
			same++
		case again.at.page != c.at.page:
			return again, false, nil
		default:
			c, chains, same = again, append(chains, again), 0
		}
		if joined := spliceAny(chains, following); joined != nil {
			return joined, false, nil
		}
	}
	return c, true, nil
}

// isEndConfirmed reports whether the next page has marked the end often enough. If that page repeats rows, or if the source promises
// more rows, both pages must also have stayed the same for that many reads.
func (c *chain) isEndConfirmed(ends, same int, isRepeated bool) bool {
	return ends >= endReads && (same >= endReads || !isRepeated && !c.promisesMore())
}

func (p *pageRead) promisesMore() bool {
	return p.reported.promisesMore(p.at.page, p.at.offset+len(p.rows))
}

// endsWithShortPage reports whether c ends with the source's last page, which had room for more rows. Some servers also send short
// pages in the middle, so the next page must mark the end, or new rows must have filled the page when it was read again.
func (b *chainBuilder) endsWithShortPage(c, again *chain, nextMarksEnd bool) bool {
	hasGrown := c.at.page >= b.watch.last.at.page && len(again.rows) > len(c.rows)
	return len(c.rows) < b.pageSize && !c.promisesMore() && (nextMarksEnd || hasGrown)
}

// spliceAny continues one of the chains with one of the pages. It needs a change of the current page, which shows as several chains.
// Without a change, the rows that two pages share are identical rows.
func spliceAny(chains []*chain, pages []*pageRead) *chain {
	if len(chains) < 2 {
		return nil
	}
	for _, p := range slices.Backward(pages) {
		for _, c := range slices.Backward(chains) {
			if joined := c.splice(p, len(c.rows)-1); joined != nil {
				return joined
			}
		}
	}
	return nil
}

// readAgain requests the chain's last page again, and returns a chain that ends with the new read. If the page no longer starts with
// known rows, readAgain goes back to earlier pages.
func (b *chainBuilder) readAgain(ctx context.Context, c *chain) (*chain, error) {
	for page := c.at.page; ; page-- {
		p, err := b.read(ctx, page)
		switch {
		case err != nil:
			return nil, err
		case page == 1:
			return &chain{pageRead: p}, nil
		case p.isAlignedWith(c.pageRead):
			return &chain{p, c.parent, c.keep}, nil
		}
		if joined := c.splice(p, searchedPages*b.pageSize); joined != nil {
			return joined, nil
		}
	}
}

// isRepeatedPage reports whether next looks like the last or the first page, which some servers send for a request past the end.
func (b *chainBuilder) isRepeatedPage(ctx context.Context, c *chain, next *pageRead) (bool, error) {
	mayWrap := b.watch.wraps || b.hasRepeated || sharesMostRows(next.rows, b.firstRows)
	if isSame := slices.Equal(next.rows, c.rows); isSame || !mayWrap || c.at.page == 1 || len(next.rows) == 0 {
		return isSame, nil
	}
	first, err := b.read(ctx, 1)
	if err != nil {
		return false, err
	}
	b.scratch.discardIfLast(first.body)
	return len(next.rows) == len(first.rows) && sharesMostRows(next.rows, first.rows), nil
}
