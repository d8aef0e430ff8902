package manual

import (
	"encoding/json"
	"path"
	"strings"

	"github.com/yuin/goldmark/ast"
	tableast "github.com/yuin/goldmark/extension/ast"
)

// section is the part of a page from one anchor to the next. assets/search.js ranks the sections.
type section struct {
	Address string  `json:"address"`
	Page    string  `json:"page"`
	Title   string  `json:"title"`
	Text    string  `json:"text"`
	Summary string  `json:"summary"` // the page's description in the table of contents; only a page's first section has it
	Weight  float64 `json:"weight"`
}

// renderSearchIndex returns a script rather than JSON, because browsers let a local file load scripts but no data.
func (s *Site) renderSearchIndex() ([]byte, error) {
	chapters, err := s.contents()
	if err != nil {
		return nil, err
	}
	summaries := map[string]string{}
	for _, c := range chapters {
		for _, p := range c.Pages {
			summaries[p.Address] = p.Summary
		}
	}
	var all []section
	for _, page := range s.pages {
		summary, isListed := summaries[address(page)]
		if !isListed && path.Dir(page) == "." { // The other pages in that directory only lead to listed pages.
			continue
		}
		d, err := s.parse(page)
		if err != nil {
			return nil, err
		}
		all = append(all, d.splitSections(summary)...)
	}
	text, err := json.Marshal(all)
	return []byte("const manualSections = " + string(text) + ";\n"), err
}

// searchWeight lets the guides rank above the reference pages, and both rank above the pages for contributors and about earlier releases.
func searchWeight(page string) float64 {
	switch {
	case strings.HasPrefix(page, "internals/"), page == "reference/changed-behaviour.md", page == "reference/mixed-versions.md":
		return 0.6
	case strings.HasPrefix(page, "reference/"):
		return 0.85
	}
	return 1
}

func (d document) splitSections(summary string) (sections []section) {
	var texts []*strings.Builder
	_ = ast.Walk(d.root, func(n ast.Node, isEntering bool) (ast.WalkStatus, error) { // The function returns no error.
		if anchor := anchorOf(n); isEntering && anchor != "" {
			title, next := n, ast.WalkSkipChildren
			if n.Kind() == tableast.KindTableRow {
				title, next = n.FirstChild(), ast.WalkContinue
			}
			sections = append(sections, section{Address: address(d.path) + "#" + anchor, Title: d.textOf(title), Weight: searchWeight(d.path)})
			texts = append(texts, new(strings.Builder))
			return next, nil
		}
		if isEntering && len(texts) > 0 {
			_, _ = texts[len(texts)-1].WriteString(d.ownText(n))
		}
		return ast.WalkContinue, nil
	})
	for i := range sections {
		sections[i].Page, sections[i].Text = sections[0].Title, collapseSpaces(texts[i].String())
		sections[0].Summary = summary
	}
	return sections
}
