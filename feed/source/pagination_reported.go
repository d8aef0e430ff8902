package source

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/tabular"
)

// maxDetectedPage is the size of the largest page whose body is searched for commonly used names.
const maxDetectedPage = 16 << 20

// reported holds what the server has reported about the size of its response.
type reported struct {
	total     reportedValue // The number of rows, from the first page, because rows that arrive during a run need not be fetched.
	pageCount reportedValue
	hasMore   reportedValue // The value is 1 if more pages follow, and 0 otherwise.
}

type reportedValue struct {
	value  int
	source string // The path or header that had the value, or "" if the value is unknown.
	// configured is true if the feed's definition names the path or header. Only such a value ends the pagination. A value that was detected
	// under a common name may mean something else, and can only fail a run.
	configured bool
}

// isLastPage reports whether a configured value marks the latest of the fetched pages as the last.
func (r reported) isLastPage(pages int) bool {
	return r.hasMore.configured && r.hasMore.value == 0 || r.pageCount.configured && pages >= r.pageCount.value
}

// isComplete reports whether the source has confirmed that these numbers of pages and rows are all that it has.
func (r reported) isComplete(pages, rows int) bool {
	// A detected total below the number of rows is something else, such as the size of a page.
	hasTotal := r.total.configured || r.total.source != "" && rows == r.total.value
	return (hasTotal || r.pageCount.source+r.hasMore.source != "") && rows >= r.total.value && pages >= r.pageCount.value && r.hasMore.value == 0
}

// promisesMore reports whether the source has reported more than these numbers of pages and rows.
func (r reported) promisesMore(pages, rows int) bool {
	return rows < r.total.value || pages < r.pageCount.value || r.hasMore.value == 1
}

// reportSetting describes how to find one value in a response.
type reportSetting struct {
	name           string   // The name of the setting under from.
	configured     string   // The setting's value: a path or header, feed.NotReported to ignore the value, or "" to detect it.
	headers, paths []string // Commonly used names, for a setting that is not configured.
	parse          func(text string) (value int, ok bool)
	want           string // Describes a valid value, for error messages.
}

func (w *paginator) listReportSettings() (total, pageCount, hasMore reportSetting) {
	total = reportSetting{
		name: "total", configured: w.from.Total, parse: parseCount, want: "a whole number",
		headers: []string{"X-Total-Count", "X-WP-Total", "X-Total"},
		paths: []string{
			"total_count", "totalCount", "total_results", "totalResults", "totalElements", "totalSize", "@odata.count",
			"meta.total_count", "meta.total", "pagination.total",
		},
	}
	if w.isNumbered() || w.from.Next != "" { // Without pagination, this name is as likely to be a sum of money.
		total.paths = append(total.paths, "total")
	}
	pageCount = reportSetting{
		name: "page_count", configured: w.from.PageCount, parse: parseCount, want: "a whole number",
		headers: []string{"X-Total-Pages", "X-WP-TotalPages"}, paths: []string{"total_pages", "totalPages"},
	}
	hasMore = reportSetting{name: "has_more", configured: w.from.HasMore, parse: parseFlag, want: "true or false", paths: []string{"has_more", "hasMore"}}
	return total, pageCount, hasMore
}

// readReported updates w.reported from a page.
func (w *paginator) readReported(r response) error {
	total, pageCount, hasMore := w.listReportSettings()
	if r.body.Size() == 0 && w.at.page > 1 {
		return nil
	}
	var err error
	if w.reported.hasMore, err = w.findReported(r, hasMore); err != nil {
		return err
	}
	if w.at.page == 1 {
		if w.reported.total, err = w.requireReported(r, total); err == nil {
			w.reported.pageCount, err = w.requireReported(r, pageCount)
		}
		return err
	}
	if w.reported.pageCount.configured { // The count ends the pagination, so it has to follow a source that grows.
		latest, err := w.findReported(r, pageCount)
		w.reported.pageCount = cmp.Or(latest, w.reported.pageCount)
		return err
	}
	return nil
}

// requireReported is like findReported, but returns an error if the feed configures the setting and a page with rows lacks the value.
func (w *paginator) requireReported(r response, s reportSetting) (reportedValue, error) {
	found, err := w.findReported(r, s)
	if err != nil || found.source != "" || s.configured == "" || s.configured == feed.NotReported {
		return found, err
	}
	if rows, err := w.summarizeRows(r); err != nil || rows.count == 0 {
		return found, err
	}
	return found, fmt.Errorf("the response has no value or header named %s: correct from.%s", s.configured, s.name)
}

// findReported returns the value of a setting on a page, or the zero value if the page does not report the value.
func (w *paginator) findReported(r response, s reportSetting) (reportedValue, error) {
	switch s.configured {
	case feed.NotReported:
		return reportedValue{}, nil
	case "":
		return w.detectReported(r, s), nil
	}
	text, err := findValue(r, s.configured)
	if err != nil || text == "" {
		return reportedValue{}, err
	}
	value, ok := s.parse(text)
	if !ok {
		return reportedValue{}, fmt.Errorf("%s is %.40q, but from.%s must name %s", s.configured, text, s.name, s.want)
	}
	return reportedValue{value: value, source: s.configured, configured: true}, nil
}

func (w *paginator) detectReported(r response, s reportSetting) reportedValue {
	for _, name := range s.headers {
		if value, ok := s.parse(r.Header.Get(name)); ok {
			return reportedValue{value: value, source: name}
		}
	}
	if !w.hasJSONEnvelope(r) {
		return reportedValue{}
	}
	for _, path := range s.paths {
		text, _ := tabular.Find(r.open(), path) // A malformed page fails when its rows are read.
		if value, ok := s.parse(text); ok {
			return reportedValue{value: value, source: path}
		}
	}
	return reportedValue{}
}

// hasJSONEnvelope reports whether a page is a JSON object that is searched for commonly used names. Without read.rows,
// an object is a row.
func (p *httpSource) hasJSONEnvelope(r response) bool {
	return p.o.Feed.Read.Rows != "" && findOpener(r) == '{' && r.body.Size() <= maxDetectedPage
}

func parseCount(text string) (int, bool) {
	n, err := strconv.Atoi(strings.TrimSpace(text))
	return n, err == nil && n >= 0
}

// parseFlag parses a boolean as 1 (true) or 0 (false), and reports whether the text is valid.
func parseFlag(text string) (int, bool) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "yes", "1":
		return 1, true
	case "false", "no", "0":
		return 0, true
	}
	return 0, false
}

// findValue returns the value of a JSON path, an XML element or a header, or "" if the page has none of that name.
func findValue(r response, name string) (string, error) {
	var value string
	if findOpener(r) != 0 {
		var err error
		if value, err = tabular.Find(r.open(), name); err != nil {
			return "", fmt.Errorf("look for %s: %w", name, err)
		}
	}
	return cmp.Or(value, r.Header.Get(name)), nil
}

// The syntax of a Link header is defined in RFC 8288, section 3.
var (
	linkValue     = regexp.MustCompile(`<([^>]*)>((?:"(?:[^"\\]|\\.)*"|[^"<])*)`)
	linkParameter = regexp.MustCompile(`;\s*([^\s=;,]+)\s*=\s*("(?:[^"\\]|\\.)*"|[^;,]*)`)
)

// findNextLink returns the target of the first link that has the relation "next", or "".
func findNextLink(headers []string) string {
	for _, link := range linkValue.FindAllStringSubmatch(strings.Join(headers, ", "), -1) {
		for _, parameter := range linkParameter.FindAllStringSubmatch(link[2], -1) {
			relations := strings.Fields(strings.ToLower(strings.Trim(parameter[2], `"' `)))
			if strings.EqualFold(parameter[1], "rel") && slices.Contains(relations, "next") {
				return link[1]
			}
		}
	}
	return ""
}
