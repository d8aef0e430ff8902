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
	tokens := tokenize(text)
	begin := 0
	for name, last := range map[string]string{"PREPARE": "AS", "DECLARE": "FOR"} {
		if len(tokens) > 0 && tokens[0].is(name) {
			begin = 1 + slices.IndexFunc(tokens, func(t token) bool { return t.is(last) })
		}
	}
	i := slices.IndexFunc(tokens[begin:], func(t token) bool { return t.text != "(" })
	if i < 0 || !slices.ContainsFunc([]string{"SELECT", "WITH", "INSERT", "UPDATE", "DELETE", "MERGE", "VALUES", "TABLE"}, tokens[begin+i].is) {
		return ""
	}
	return text[tokens[begin].start:]
}

// Preparable returns the statement in a form that PREPARE accepts. pg_stat_statements puts parameters in some places
// where the grammar allows only constants.
func (s Statement) Preparable() string {
	tokens := tokenize(s.Text)
	var b strings.Builder
	at := 0
	replace := func(from, to int, text string) {
		b.WriteString(s.Text[at:tokens[from].start] + text)
		at = tokens[to].end
	}
	for i := 1; i < len(tokens); i++ {
		switch {
		case !tokens[i].isParameter():
		case i > 1 && i+1 < len(tokens) && tokens[i-2].is("extract") && tokens[i+1].is("from"):
			replace(i-2, i+1, "date_part("+tokens[i].text+", ")
		case slices.ContainsFunc([]string{"interval", "date", "timestamp", "timestamptz", "time"}, tokens[i-1].is):
			replace(i-1, i, "CAST("+tokens[i].text+" AS "+tokens[i-1].text+")")
		case i > 3:
			if name := zonedTypeName(tokens[i-4 : i]); name != "" {
				replace(i-4, i, "CAST("+tokens[i].text+" AS "+name+")")
			}
		}
	}
	return b.String() + s.Text[at:]
}

// zonedTypeName returns the short name of a four-word type such as "timestamp with time zone". It returns "" for other words,
// including the operator AT TIME ZONE, which accepts a parameter.
func zonedTypeName(four []token) string {
	isTimeType := four[0].is("timestamp") || four[0].is("time")
	if !isTimeType || !four[2].is("time") || !four[3].is("zone") {
		return ""
	}
	switch {
	case four[1].is("with"):
		return strings.ToLower(four[0].text) + "tz"
	case four[1].is("without"):
		return strings.ToLower(four[0].text)
	}
	return ""
}
