// Package localtime converts the UTC times in the text of an HTML page to the viewer's time zone. The API writes such times into its
// messages, warnings and descriptions of changes, because the API does not know the viewer's zone.
package localtime

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/html"
)

// utcTime matches the layouts of parseTime, and the preceding text that marks a time as a literal or an example.
var utcTime = regexp.MustCompile(`(&#34;|&#39;|["'“=]|such as )?\b(\d{4}-\d\d-\d\d(?:T\d\d:\d\d:\d\d(?:\.\d+)?Z| \d\d:\d\d(?::\d\d)? UTC)|\d\d? [A-Z][a-z]{2} \d{4}, \d\d:\d\d UTC)\b`)

func parseTime(text string) (time.Time, bool) {
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04 UTC", "2006-01-02 15:04:05 UTC", "2 Jan 2006, 15:04 UTC"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// Rewrite returns page with a time element for each UTC time in its prose. It does not change quoted times, examples, code, form
// controls, or the content of an element with the attribute data-verbatim.
func Rewrite(page []byte, zone *time.Location) []byte {
	var out bytes.Buffer
	out.Grow(len(page))
	tokens := html.NewTokenizer(bytes.NewReader(page))
	verbatim, depth := "", 0 // the element whose content stays unchanged, and how many such tags are open
	for kind := tokens.Next(); kind != html.ErrorToken; kind = tokens.Next() {
		raw := tokens.Raw()
		if kind == html.TextToken && depth == 0 && (bytes.ContainsRune(raw, 'Z') || bytes.Contains(raw, []byte("UTC"))) {
			raw = utcTime.ReplaceAllFunc(raw, func(match []byte) []byte { return formatTime(match, zone) })
		}
		out.Write(raw)
		if kind != html.StartTagToken && kind != html.EndTagToken {
			continue
		}
		isMarked := bytes.Contains(raw, []byte(" data-verbatim"))
		switch name, _ := tokens.TagName(); {
		case depth > 0 && string(name) != verbatim:
		case depth > 0 && kind == html.EndTagToken:
			depth--
		case depth > 0:
			depth++
		case kind == html.StartTagToken && (isMarked || slices.Contains([]string{"code", "pre", "textarea", "select", "title", "svg", "time"}, string(name))):
			verbatim, depth = string(name), 1
		}
	}
	return out.Bytes()
}

// formatTime returns the time element for a match of utcTime, or the match if it is not a plain time.
func formatTime(match []byte, zone *time.Location) []byte {
	t, ok := parseTime(string(match))
	if !ok {
		return match
	}
	t = t.In(zone)
	text := strings.TrimSuffix(t.Format("2 Jan 2006, 15:04:05"), ":00")
	return fmt.Appendf(nil, `<time datetime="%s" title="%s">%s</time>`, t.Format(time.RFC3339), match, text)
}
