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
	invariant string // the ID of the broken invariant, such as I1, from its heading in mutants.txt
	name      string
	old, new  string
	function  string // restricts the search to this function, if the text also occurs elsewhere
	killedBy  string // the suite or test that must kill the mutant; if empty, any of the suites that do no I/O (pureSuites)
}

// catalogue lists the mutants under a heading for each invariant. Each mutant is a paragraph with its name, the
// original text (-), the replacement (+), and optional lines that start with "in" (mutant.function) or "by" (mutant.killedBy).
//
//go:embed mutants.txt
var catalogue string

func parseMutants(text string) ([]mutant, error) {
	var (
		mutants   []mutant
		invariant string
	)
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		if heading, ok := strings.CutPrefix(paragraph, "# "); ok {
			invariant, _, _ = strings.Cut(heading, " ")
			continue
		}
		name, rest, _ := strings.Cut(paragraph, "\n")
		m := mutant{invariant: invariant, name: name}
		for line := range strings.SplitSeq(rest, "\n") {
			key, value, _ := strings.Cut(line, " ")
			field, ok := map[string]*string{"-": &m.old, "+": &m.new, "in": &m.function, "by": &m.killedBy}[key]
			if !ok {
				return nil, fmt.Errorf("%s: a line begins with %q: expected -, +, in or by", name, key)
			}
			*field = value
		}
		if m.old == "" || slices.ContainsFunc(mutants, func(o mutant) bool { return o.name == name }) {
			return nil, fmt.Errorf("%s: the mutant has no text to replace, or its name is not unique", name)
		}
		mutants = append(mutants, m)
	}
	return mutants, nil
}

// apply finds the file that contains the mutant's text, and returns its path and its mutated content.
func (m mutant) apply(code map[string]string) (file, changed string, err error) {
	words := strings.Fields(m.old)
	for i, w := range words {
		words[i] = regexp.QuoteMeta(w)
	}
	text := regexp.MustCompile(strings.Join(words, `\s+`))
	function := regexp.MustCompile(`(?ms)^func (\([^)]*\) )?` + regexp.QuoteMeta(m.function) + `\(.*?^}`)
	var found []string
	for name, source := range code {
		areas := [][]int{{0, len(source)}}
		if m.function != "" {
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
		return "", "", fmt.Errorf("%s: the text to replace occurs %d times, but must occur exactly once: %q %v", m.name, len(found), m.old, found)
	}
	return file, changed, nil
}
