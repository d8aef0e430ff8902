package display

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

// unitWord matches the noun "unit" with its indefinite article, and the phrases about unit types, which stay.
var unitWord = regexp.MustCompile(`(?:^|[ (])(?:[Aa] )?[Uu]nits?\b(?: type| of the type)?`)

// NameUnits replaces the words "unit" and "units" in text with a unit type, or with "user" if unitType is empty. The text must not
// contain names that users have chosen, such as the metric "Units per order".
func NameUnits(text, unitType string) string {
	return unitWord.ReplaceAllStringFunc(text, func(match string) string {
		at := strings.Index(strings.ToLower(match), "unit")
		before, word, noun := match[:at], match[at:], cmp.Or(unitType, "user")
		switch strings.ToLower(word) {
		case "units":
			noun = words.Plural(noun)
		case "unit":
		default:
			return match
		}
		if hasArticle := len(before) > 1; hasArticle && strings.ContainsAny(noun[:1], "aeio") {
			before = strings.TrimSuffix(before, " ") + "n "
		}
		if word[0] == 'U' {
			noun = strings.ToUpper(noun[:1]) + noun[1:]
		}
		return before + noun
	})
}
