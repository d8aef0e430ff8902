package source

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/feed"
)

const (
	maxErrorPage    = 64 << 10 // A larger page is assumed to have rows, and is searched only for GraphQL's member "errors".
	maxErrorMessage = 500      // A longer message from the server is omitted from xpd's error.
)

// pageError is an error that a response with a 2xx status reports. The zero value means that there is none.
type pageError struct {
	source  string // The path, element or header that has the error.
	message string
}

// checkPageError returns an error if a page reports an error instead of rows. If the earlier pages have confirmed that
// no rows are missing, it drops the page and returns true for pastEnd.
func (w *paginator) checkPageError(r response) (pastEnd bool, err error) {
	found, err := w.findPageError(r)
	if err != nil || found.source == "" {
		return false, err
	}
	rows, err := w.summarizeRows(r)
	hasRows := err == nil && rows.count > 0
	switch {
	case !hasRows && w.reported.isComplete(w.fetchedPages, w.fetchedRows):
		w.to.Pages = w.to.Pages[:len(w.to.Pages)-1]
		return true, nil
	case hasRows && w.from.Error == "":
		// The warning omits the message, which may contain a credential. In XML, the element may belong to a row.
		warning := fmt.Sprintf("a page has rows but also reports an error in %s, so values may be missing. To fail such runs, set from.error", found.source)
		if findOpener(r) == '{' && !slices.Contains(w.to.Remarks, warning) {
			w.to.Remarks = append(w.to.Remarks, warning)
		}
		return false, nil
	}
	return false, found.newError()
}

// newError returns the error that fails a run because a page reports e.
func (e pageError) newError() error {
	detail := e.source
	if len(e.message) <= maxErrorMessage { // The message is never truncated, because only a complete credential is redacted.
		detail += " (" + e.message + ")"
	}
	return fmt.Errorf("the response reports an error in %s, so nothing was loaded. If the source marks the end of its rows in this way, set from.error to %s",
		detail, feed.NotReported)
}

// findPageError looks for an error at the path or header in from.error or, by default, under commonly used names.
func (w *paginator) findPageError(r response) (pageError, error) {
	switch opener := findOpener(r); {
	case w.from.Error == feed.NotReported:
	case w.from.Error != "":
		value, err := findValue(r, w.from.Error)
		return newPageError(w.from.Error, listJSONValues(value)), err
	case opener == '<' && r.body.Size() <= maxErrorPage:
		return w.detectXMLError(r), nil
	case w.hasJSONEnvelope(r):
		return w.detectJSONError(r), nil
	}
	return pageError{}, nil
}

func (w *paginator) detectJSONError(r response) pageError {
	names := []string{"errors", "error", "error_message", "errorMessage", "ok", "success", "status"}
	if r.body.Size() > maxErrorPage {
		names = names[:1]
	}
	rowsMember, _, _ := strings.Cut(w.o.Feed.Read.Rows, ".")
	for _, name := range names {
		value := findText(r, name)
		switch name {
		case rowsMember:
		case "ok", "success", "status":
			if slices.Contains([]string{"false", "error", "fail", "failed", "failure"}, strings.ToLower(value)) {
				return pageError{name, value}
			}
		default:
			if found := newPageError(name, listJSONValues(value)); found.source != "" {
				return found
			}
		}
	}
	return pageError{}
}

// detectXMLError looks for an element that is named like an error, and for text in a root that the first page did not have.
func (w *paginator) detectXMLError(r response) pageError {
	d := xml.NewDecoder(r.open())
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	isRoot := true
	for {
		token, err := d.Token()
		if err != nil {
			return pageError{}
		}
		start, ok := token.(xml.StartElement)
		if !ok {
			continue
		}
		name := start.Name.Local
		var found pageError
		switch {
		case slices.Contains([]string{"error", "errors", "errormessage"}, strings.ToLower(name)):
			found = newPageError(name, append(listAttributes(start), readXMLValues(d)...))
		case isRoot && name != w.root:
			found = newPageError(name, readXMLValues(d))
		}
		if isRoot = false; found.source != "" {
			return found
		}
	}
}

// readXMLValues returns the texts and the attributes of the inner elements, up to the end of the open element.
func readXMLValues(d *xml.Decoder) (values []string) {
	for depth := 1; depth > 0; {
		token, err := d.Token()
		if err != nil {
			break
		}
		switch token := token.(type) {
		case xml.StartElement:
			depth, values = depth+1, append(values, listAttributes(token)...)
		case xml.EndElement:
			depth--
		case xml.CharData:
			values = append(values, string(token))
		}
	}
	return values
}

// listAttributes returns the values of the attributes, except for those that describe the schema.
func listAttributes(start xml.StartElement) (values []string) {
	for _, a := range start.Attr {
		if a.Name.Space == "" && !slices.Contains([]string{"xmlns", "nil"}, a.Name.Local) && a.Value != "array" {
			values = append(values, a.Value)
		}
	}
	return values
}

// listJSONValues returns the scalars in a JSON list or object. It returns any other text as the only value.
func listJSONValues(text string) []string {
	var value any
	if len(text) > maxErrorPage || strings.IndexAny(text, "[{") != 0 || json.Unmarshal([]byte(text), &value) != nil {
		return []string{text}
	}
	values := appendScalars(nil, value)
	slices.Sort(values) // The members of an object have no order.
	return slices.Compact(values)
}

func appendScalars(values []string, value any) []string {
	switch value := value.(type) {
	case nil:
	case []any:
		for _, item := range value {
			values = appendScalars(values, item)
		}
	case map[string]any:
		for _, member := range value {
			values = appendScalars(values, member)
		}
	default:
		values = append(values, fmt.Sprint(value))
	}
	return values
}

// newPageError returns the error that the values at source report, or the zero value if all of them are empty or mean success.
func newPageError(source string, values []string) pageError {
	var parts []string
	for _, value := range values {
		value = strings.Join(strings.Fields(value), " ")
		if !slices.Contains([]string{"", "0", "200", "false", "null", "none", "ok", "success", "no error"}, strings.ToLower(value)) {
			parts = append(parts, value)
		}
	}
	if len(parts) == 0 {
		return pageError{}
	}
	return pageError{source, strings.Join(parts, "; ")}
}
