package console

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// sortKey is a cell as people would order it. The zero value is an empty one.
type sortKey struct {
	isNumber bool
	number   float64
	text     string
}

// leading is a number at the start of a text, with the word after it.
var leading = regexp.MustCompile(`^[<>]?([+-]?\d[\d,]*(?:\.\d+)?(?:e[+-]?\d+)?)(?: ?([\pL%]+))?(?:$|[ (,])`)

func sortKeyOf(cell *html.Node) sortKey {
	if has(cell, "data-sort") {
		return sortKeyOfText(attribute(cell, "data-sort"))
	}
	if has(cell, "data-value") {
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
	if text = plainText(text); text == undefined {
		return sortKey{}
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly, dayLayout} {
		if at, err := time.Parse(layout, text); err == nil {
			return sortKey{true, float64(at.Unix()), text}
		}
	}
	key := sortKey{text: strings.ToLower(text)}
	if found := leading.FindStringSubmatch(text); found != nil {
		n, err := strconv.ParseFloat(strings.ReplaceAll(found[1], ",", ""), 64)
		key.isNumber, key.number = err == nil, n*sizeOf(found[2])
	}
	return key
}

// plainText undoes typeset.
func plainText(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(text, "−", "-"), gap, " ")
}

// sizeOf returns how much a unit of time or of data is, and 1 for any other word.
func sizeOf(unit string) float64 {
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

// compare puts numbers before words, and what is empty last, either way round.
func (a sortKey) compare(b sortKey, down bool) int {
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
	if down {
		order = -order
	}
	return cmp.Or(cmp.Compare(kind(a), kind(b)), order)
}
