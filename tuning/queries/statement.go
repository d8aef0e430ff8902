package queries

import (
	"slices"
	"strings"
)

// Statement is an entry of pg_stat_statements, with parameters in place of constants.
type Statement struct {
	Database, Role string
	Text           string
	CallsPerDay    float64
	Mean           float64 // milliseconds
	Blocks         float64 // average number of blocks that a call reads from memory or disk
}

// Planned returns the part of a statement that PostgreSQL can plan, or "". It strips the leading clause of PREPARE and
// DECLARE.
func Planned(text string) string {
	all := tokenize(text)
	begin := 0
	for name, last := range map[string]string{"PREPARE": "AS", "DECLARE": "FOR"} {
		if len(all) > 0 && all[0].is(name) {
			begin = 1 + slices.IndexFunc(all, func(t token) bool { return t.is(last) })
		}
	}
	i := slices.IndexFunc(all[begin:], func(t token) bool { return t.text != "(" })
	if i < 0 || !slices.ContainsFunc([]string{"SELECT", "WITH", "INSERT", "UPDATE", "DELETE", "MERGE", "VALUES", "TABLE"}, all[begin+i].is) {
		return ""
	}
	return text[all[begin].start:]
}

// Preparable returns the statement in a form that PREPARE accepts. pg_stat_statements puts parameters in some places
// where the grammar allows only constants.
func (s Statement) Preparable() string {
	all := tokenize(s.Text)
	var b strings.Builder
	at := 0
	put := func(from, to int, text string) {
		b.WriteString(s.Text[at:all[from].start] + text)
		at = all[to].end
	}
	for i := 1; i < len(all); i++ {
		switch {
		case !all[i].isParameter():
		case i > 1 && i+1 < len(all) && all[i-2].is("extract") && all[i+1].is("from"):
			put(i-2, i+1, "date_part("+all[i].text+", ")
		case slices.ContainsFunc([]string{"interval", "date", "timestamp", "timestamptz", "time"}, all[i-1].is):
			put(i-1, i, "CAST("+all[i].text+" AS "+all[i-1].text+")")
		case i > 3 && all[i-1].is("zone") && all[i-2].is("time"):
			put(i-4, i, "CAST("+all[i].text+" AS timestamptz)")
		}
	}
	return b.String() + s.Text[at:]
}
