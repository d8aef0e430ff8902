package main

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// mutant breaks an invariant of package failover by replacing text. The text must occur exactly once in the module's
// non-test code. Differences in white space are ignored.
type mutant struct {
	breaks   string // the invariant: I1 to I12
	name     string
	old, new string
	in       string // restricts the search to this function, if the text also occurs elsewhere
	by       string // the suite or test that must kill the mutant; if empty, any pure suite
}

// catalogue lists the mutants under a heading for each invariant. Each mutant is a paragraph with its name, the
// original text (-), the replacement (+), and optional lines that start with "in" or "by".
//
//go:embed mutants.txt
var catalogue string

func parseMutants(text string) ([]mutant, error) {
	var (
		all    []mutant
		breaks string
	)
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		if heading, ok := strings.CutPrefix(paragraph, "# "); ok {
			breaks, _, _ = strings.Cut(heading, " ")
			continue
		}
		name, rest, _ := strings.Cut(paragraph, "\n")
		m := mutant{breaks: breaks, name: name}
		for line := range strings.SplitSeq(rest, "\n") {
			key, value, _ := strings.Cut(line, " ")
			field, ok := map[string]*string{"-": &m.old, "+": &m.new, "in": &m.in, "by": &m.by}[key]
			if !ok {
				return nil, fmt.Errorf("%s: a line begins with %q, want -, +, in or by", name, key)
			}
			*field = value
		}
		if m.old == "" || slices.ContainsFunc(all, func(o mutant) bool { return o.name == name }) {
			return nil, fmt.Errorf("%s: it changes nothing, or there are two of them", name)
		}
		all = append(all, m)
	}
	return all, nil
}

// apply finds the file that contains the mutant's text, and returns its path and its mutated content.
func (m mutant) apply(code map[string]string) (file, changed string, err error) {
	words := strings.Fields(m.old)
	for i, w := range words {
		words[i] = regexp.QuoteMeta(w)
	}
	text := regexp.MustCompile(strings.Join(words, `\s+`))
	function := regexp.MustCompile(`(?ms)^func (\([^)]*\) )?` + regexp.QuoteMeta(m.in) + `\(.*?^}`)
	var found []string
	for name, source := range code {
		areas := [][]int{{0, len(source)}}
		if m.in != "" {
			areas = function.FindAllStringIndex(source, -1)
		}
		for _, area := range areas {
			for _, at := range text.FindAllStringIndex(source[area[0]:area[1]], -1) {
				found = append(found, name)
				file, changed = name, source[:area[0]+at[0]]+m.new+source[area[0]+at[1]:]
			}
		}
	}
	if len(found) != 1 {
		return "", "", fmt.Errorf("%s: its text occurs %d times, want once: %q %v", m.name, len(found), m.old, found)
	}
	return file, changed, nil
}
