package tables

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"

	"github.com/xpd-platform/xpd/console/internal/display"
)

// sortKey is the sort key of a cell. The zero value represents an empty cell.
type sortKey struct {
	isNumber bool
	number   float64
	text     string
}

// leadingNumber matches a number at the start of a text, and the unit that follows it.
var leadingNumber = regexp.MustCompile(`^[<>]?([+-]?\d[\d,]*(?:\.\d+)?(?:e[+-]?\d+)?)(?: ?([\pL%]+))?(?:$|[ (,])`)

func sortKeyOf(cell *html.Node) sortKey {
	if hasAttribute(cell, "data-sort") {
		return sortKeyOfText(attribute(cell, "data-sort"))
	}
	if hasAttribute(cell, "data-value") {
		return sortKeyOfText(attribute(cell, "data-value"))
	}
	text := textOf(cell)
	for n := range cell.Descendants() {
		if n.DataAtom == atom.Time && strings.HasPrefix(text, textOf(n)) {
			return sortKeyOfText(attribute(n, "datetime"))
		}
	}
	return sortKeyOfText(text)
}

func sortKeyOfText(text string) sortKey {
	if text = plainText(text); text == display.Undefined {
		return sortKey{}
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly, display.DayLayout} {
		if at, err := time.Parse(layout, text); err == nil {
			return sortKey{true, float64(at.Unix()), text}
		}
	}
	key := sortKey{text: strings.ToLower(text)}
	if found := leadingNumber.FindStringSubmatch(text); found != nil {
		n, err := strconv.ParseFloat(strings.ReplaceAll(found[1], ",", ""), 64)
		key.isNumber, key.number = err == nil, n*unitFactor(found[2])
	}
	return key
}

// plainText replaces the typographic minus signs and no-break spaces of a displayed number with ASCII characters.
func plainText(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(text, "−", "-"), display.NBSP, " ")
}

// unitFactor returns the multiplier of a time or size unit, or 1 for any other word.
func unitFactor(unit string) float64 {
	switch unit {
	case "µs":
		return 1e-6
	case "ms":
		return 1e-3
	case "m", "min", "minute", "minutes":
		return 60
	case "h", "hour", "hours":
		return 60 * 60
	case "day", "days":
		return 24 * 60 * 60
	case "week", "weeks":
		return 7 * 24 * 60 * 60
	case "kB", "KiB":
		return 1e3
	case "MB", "MiB":
		return 1e6
	case "GB", "GiB":
		return 1e9
	case "TB", "TiB":
		return 1e12
	}
	return 1
}

// compare orders numbers before text and empty cells last, in both directions.
func (a sortKey) compare(b sortKey, descending bool) int {
	kind := func(k sortKey) int {
		switch {
		case k.isNumber:
			return 0
		case k.text != "":
			return 1
		}
		return 2
	}
	order := cmp.Or(cmp.Compare(a.number, b.number), strings.Compare(a.text, b.text))
	if descending {
		order = -order
	}
	return cmp.Or(cmp.Compare(kind(a), kind(b)), order)
}
