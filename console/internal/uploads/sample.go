package uploads

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/currency"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// sampledColumn is a named column with the cells of a file's first rows.
type sampledColumn struct {
	name  string
	words []string // the words of the name, in lower case
	cells []string
}

// sampledColumns are the columns of one file. All columns have the same number of cells.
type sampledColumns []sampledColumn

var camelCaseBoundary = regexp.MustCompile(`(\p{Ll})(\p{Lu})`)

// sampleColumns returns the named columns of rows, of which the first is the header.
func sampleColumns(rows [][]string) (columns sampledColumns) {
	for i, name := range rows[0] {
		if tabular.Trim(name) == "" {
			continue
		}
		key := forms.KeyFrom(camelCaseBoundary.ReplaceAllString(name, "$1 $2"))
		c := sampledColumn{name, strings.FieldsFunc(key, func(r rune) bool { return r == '_' || r == '-' }), make([]string, len(rows)-1)}
		for line, row := range rows[1:] {
			if i < len(row) && !cells.IsAbsent(tabular.Trim(row[i])) {
				c.cells[line] = tabular.Trim(row[i])
			}
		}
		columns = append(columns, c)
	}
	return columns
}

// hasWord reports whether the name of c has one of the words, which spaces separate.
func (c sampledColumn) hasWord(words string) bool {
	return slices.ContainsFunc(strings.Fields(words), func(word string) bool { return slices.Contains(c.words, word) })
}

// hasMostly reports whether most of the nonempty cells match. A file can have a few broken rows, or a row of totals.
func (c sampledColumn) hasMostly(matches func(cell string) bool) bool {
	filled := nonemptyCells(c.cells)
	total := len(filled)
	return 2*len(slices.DeleteFunc(filled, matches)) < total
}

func (columns sampledColumns) filter(keep func(sampledColumn) bool) sampledColumns {
	return slices.DeleteFunc(slices.Clone(columns), func(c sampledColumn) bool { return !keep(c) })
}

func (columns sampledColumns) find(matches func(sampledColumn) bool) (sampledColumn, bool) {
	if i := slices.IndexFunc(columns, matches); i >= 0 {
		return columns[i], true
	}
	return sampledColumn{}, false
}

func (columns sampledColumns) findByName(name string) (sampledColumn, bool) {
	return columns.find(func(c sampledColumn) bool { return c.name == name })
}

// refineGuesses completes and corrects the mapping of guessColumns, from the words in the columns' names and from their cells.
func (columns sampledColumns) refineGuesses(assignments bool, q url.Values) {
	if assignments {
		columns.guessTime(q, "assigned-at-column", "assigned assignment exposed exposure enrolled enrollment created")
		return
	}
	columns.guessTime(q, "occurred-at-column", "occurred event created placed ordered order purchased purchase transaction sold sale paid payment completed")
	columns.guessGrossTotal(q)
	if q.Get("currency-column") != "" {
		return
	}
	// With several currency columns, only the user knows which column belongs to the amounts.
	candidates := columns.filter(sampledColumn.hasCurrencies)
	if len(candidates) == 1 && (q.Get("items-total-column") != "" || candidates[0].hasWord("currency")) {
		q.Set("currency-column", candidates[0].name)
	}
}

const (
	timeWords = "at on date time datetime timestamp ts"
	zoneWords = "utc gmt local"
)

// guessTime maps the field to a column of times whose name has only words for a time and actions, which are in the order of preference.
// Any other word, as in customer_created_at or date_modified, suggests the time of something else.
func (columns sampledColumns) guessTime(q url.Values, field, actions string) {
	if q.Get(field) != "" {
		return
	}
	known := strings.Fields(actions + " " + timeWords + " " + zoneWords)
	candidates := columns.filter(func(c sampledColumn) bool {
		return c.hasTimes() && !slices.ContainsFunc(c.words, func(word string) bool { return !slices.Contains(known, word) })
	})
	for _, word := range known {
		if c, ok := candidates.find(func(c sampledColumn) bool { return c.hasWord(word) }); ok {
			q.Set(field, c.name)
			return
		}
	}
}

// hasTimes reports whether c is a column of times. Numbers count as times only if the name has a word for a time.
func (c sampledColumn) hasTimes() bool {
	acceptsNumbers := c.hasWord(timeWords)
	return c.hasMostly(func(cell string) bool {
		_, err := cells.Clock{Workbook: true}.Parse(cell)
		_, isAmbiguous := errors.AsType[*cells.DoubtError](err)
		return (err == nil || isAmbiguous) && (acceptsNumbers || strings.Trim(strings.Replace(cell, ".", "", 1), "0123456789") != "")
	})
}

// parseCurrency returns the ISO 4217 code of the currency that a cell names, or "".
func parseCurrency(cell string) string {
	code, _ := cells.Currency(cell) // ParseISO refuses the empty result of an error.
	if _, err := currency.ParseISO(code); err != nil {
		return ""
	}
	return code
}

// hasCurrencies reports whether c is a column of currencies. Words such as "all" and "top" are currency codes too, so codes in lower
// case count only if the name has the word currency.
func (c sampledColumn) hasCurrencies() bool {
	acceptsLowerCase := c.hasWord("currency")
	return c.hasMostly(func(cell string) bool {
		return parseCurrency(cell) != "" && (acceptsLowerCase || cell == strings.ToUpper(cell))
	})
}

// warnOfMapping returns warnings about a mapping that the file's first rows call into question.
func (columns sampledColumns) warnOfMapping(q url.Values) []string {
	warnings := columns.warnOfNetTotal(q)
	if c, ok := columns.find(sampledColumn.hasTimes); ok && q.Get("occurred-at-column")+q.Get("assigned-at-column") == "" {
		warnings = append(warnings, fmt.Sprintf("The column “%s” has times. If these are the times of the rows, select the column as “Time”.", c.name))
	}
	if fixed := strings.ToUpper(q.Get("currency")); fixed != "" && q.Get("items-total-column") != "" {
		isOther := func(cell string) bool { return !slices.Contains([]string{"", fixed}, parseCurrency(cell)) }
		if c, ok := columns.find(func(c sampledColumn) bool { return c.hasCurrencies() && slices.ContainsFunc(c.cells, isOther) }); ok {
			warnings = append(warnings, fmt.Sprintf("The column “%s” has other currencies than %s, but all amounts would be stored as %[2]s. "+
				"If the column gives the currency of the amounts, select the column as “Currency”.", c.name, fixed))
		}
	}
	return warnings
}
