package source

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/tabular"
)

// nextPage is a URL or a cursor that a response has, and that the feed does not follow.
type nextPage struct {
	source string // The path, element or header, or "" if the response names no next page.
	value  string
}

// detectNextPage looks for a next page under commonly used names.
func (p *httpSource) detectNextPage(r response) nextPage {
	for _, name := range []string{"X-Next-Page", "X-Next-Cursor"} {
		if value := r.Header.Get(name); isPageReference(value) {
			return nextPage{name, value}
		}
	}
	var paths []string
	switch {
	case p.hasJSONEnvelope(r):
		paths = []string{
			"next", "next_page", "nextPage", "next_url", "next_page_url", "nextLink", "@odata.nextLink", "nextRecordsUrl",
			"next_cursor", "nextCursor", "next_page_token", "nextPageToken", "next_token", "nextToken", "NextToken",
			"links.next", "links.next.href", "_links.next.href", "paging.next", "paging.next.after", "pagination.next",
			"pagination.next_cursor", "meta.next", "meta.next_cursor", "meta.next_token", "response_metadata.next_cursor",
		}
		rows := p.o.Feed.Read.Rows
		if info := rows[:strings.LastIndex(rows, ".")+1] + "pageInfo."; findText(r, info+"hasNextPage") == "true" {
			paths = append(paths, info+"endCursor") // A GraphQL connection also has a cursor on its last page.
		}
	case findOpener(r) == '<' && r.body.Size() <= maxDetectedPage:
		paths = []string{"NextToken", "NextPageToken", "NextContinuationToken", "NextMarker"}
	}
	for _, path := range paths {
		if value := findText(r, path); isPageReference(value) {
			return nextPage{path, value}
		}
	}
	return nextPage{}
}

// findText returns the value at a JSON path or XML element. It returns "" for a malformed page, which fails when its rows are read.
func findText(r response, path string) string {
	text, _ := tabular.Find(r.open(), path)
	return text
}

// isPageReference reports whether a value can be a URL or a cursor, and is not a common way to say "no next page".
func isPageReference(value string) bool {
	return value != "" && value != "false" && value != "0" && value != "-1" && value[0] != '{' && value[0] != '['
}

// isPageURL reports whether the value at from.next is a URL and not a cursor. A Base64 cursor can start with a slash.
func isPageURL(value string) bool {
	return strings.Contains(value, "://") || strings.Contains(value, "?") || strings.HasPrefix(value, "/") && strings.Count(value, "/") > 2
}

// newError returns the error that fails a run because the feed does not follow n.
func (n nextPage) newError() error {
	advice := n.source
	if !isPageURL(n.value) {
		advice += " and put {{cursor}} in the request"
	}
	return fmt.Errorf("the response names a next page in %s, but the feed does not request that page, so nothing was loaded. Set from.next to %s, or set from.next to %s to load only the first page",
		n.source, advice, feed.NotReported)
}
