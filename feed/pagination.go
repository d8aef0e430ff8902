package feed

import (
	"regexp"
	"strings"
)

// Pagination holds the settings of a paginated HTTP source. Total, PageCount, HasMore and Error each name a JSON path,
// an XML element or a header. When one of them is empty, the source looks for commonly used names.
type Pagination struct {
	FirstPage   *int   `yaml:"first_page"`   // The first value of {{page}}. The default is 1.
	FirstCursor string `yaml:"first_cursor"` // The first value of {{cursor}}.
	Total       string `yaml:"total"`        // The number of rows on all pages.
	PageCount   string `yaml:"page_count"`   // The number of pages.
	HasMore     string `yaml:"has_more"`     // Whether more pages follow.
	Error       string `yaml:"error"`        // The error message of a response with a 2xx status.
}

// NotReported is a value of Total, PageCount, HasMore, Error or Next that makes the source ignore that part of a response.
const NotReported = "none"

var (
	lastRowPath = regexp.MustCompile(`^(?:(.*)\[-1\]|(?:(.*)\.)?-1)\.(.+)$`)
	listIndex   = regexp.MustCompile(`\[[^\]]*\]`)
)

// LastRowCursor splits a Next such as data[-1].id or data.-1.id into the path of a list and a field of the list's last
// item. It returns false for any other Next.
func (f From) LastRowCursor() (list, field string, ok bool) {
	m := lastRowPath.FindStringSubmatch(f.Next)
	if m == nil {
		return "", "", false
	}
	return m[1] + m[2], m[3], true
}

func (f Feed) checkPagination() error {
	from := f.From
	_, _, lastRow := from.LastRowCursor()
	return firstError(
		f.require(from.Kind() == HTTP || from.Pagination == Pagination{}, "from", "first_page, first_cursor, total, page_count, has_more and error apply only to HTTP sources"),
		f.require(from.FirstPage == nil || from.Uses("page"), "from.first_page", "has no effect without {{page}} in the request"),
		f.require(from.FirstPage == nil || *from.FirstPage == 0 || *from.FirstPage == 1, "from.first_page", "must be 0 or 1"),
		f.require(from.FirstCursor == "" || from.Uses("cursor"), "from.first_cursor", "has no effect without {{cursor}} in the request"),
		f.require(from.Next != NotReported || !from.Uses("cursor"), "from.next", "cannot be none, because the request has {{cursor}}: name the cursor in the response"),
		f.require(!lastRow || from.Uses("cursor"), "from.next", "takes a cursor from the last row, but the request has no {{cursor}}"),
		f.require(lastRow || !listIndex.MatchString(from.Next), "from.next", "can select only the last item of a list, as in data[-1].id"),
		f.require(!strings.Contains(from.Total+from.PageCount+from.HasMore+from.Error, "{{"), "from", "total, page_count, has_more and error name a part of the response and cannot contain a placeholder"),
	)
}
