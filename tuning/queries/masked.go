package queries

import "strings"

// Masked returns a statement on one line, without comments and with ? for each constant, because constants can be
// passwords or personal data. The input may be truncated at any point.
func Masked(sql string) string {
	var b strings.Builder
	at := 0
	for _, t := range tokenize(sql) {
		if t.start > at && b.Len() > 0 {
			b.WriteByte(' ')
		}
		at = t.end
		first := t.text[0]
		if first == '\'' || isDigit(rune(first)) || (first == '$' && !t.isParameter()) || strings.HasPrefix(strings.ToLower(t.text), "e'") {
			t.text = "?"
		}
		b.WriteString(t.text)
	}
	return b.String()
}
