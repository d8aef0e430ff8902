package manual

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"
	tableast "github.com/yuin/goldmark/extension/ast"
)

// section is the part of a page from one anchor to the next. assets/ranking.js ranks the sections.
type section struct {
	Address  string   `json:"address"`
	Page     string   `json:"page"`
	Title    string   `json:"title"`
	Passages []string `json:"passages"`           // the text of each paragraph, list item, table row and code block
	Links    []string `json:"links,omitempty"`    // the texts of the links to the section, which often describe the section in other words
	Summary  string   `json:"summary"`            // the page's description in the table of contents; only a page's first section has it
	Keywords string   `json:"keywords,omitempty"` // see keywordComment
	Weight   float64  `json:"weight"`
	IsTerm   bool     `json:"isTerm,omitempty"` // the section is a row of a glossary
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
	linkTexts := map[string][]string{}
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
		for _, link := range findAll[*ast.Link](d.root) {
			target := d.resolveLink(link)
			linkTexts[target] = append(linkTexts[target], strings.ToLower(d.textOf(link)))
		}
	}
	for i := range all {
		file, _, _ := strings.Cut(all[i].Address, "#")
		texts := slices.Concat(linkTexts[all[i].Address], linkTexts[file])
		delete(linkTexts, file) // A link without an anchor describes only the page's first section.
		slices.Sort(texts)
		all[i].Links = slices.Compact(texts)
	}
	text, err := json.Marshal(all)
	return []byte("const manualSections = " + string(text) + ";\n"), err
}

// compressSearchIndex returns the index in the gzip format. The index is the site's only large text file.
func (s *Site) compressSearchIndex() ([]byte, error) {
	index, err := s.files[indexFile]()
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err = w.Write(index)
	err = errors.Join(err, w.Close())
	return b.Bytes(), err
}

// resolveLink returns the target of a link as an address from the site's root.
func (d document) resolveLink(link *ast.Link) string {
	target := string(link.Destination)
	if strings.HasPrefix(target, "#") {
		return address(d.path) + target
	}
	return path.Join(path.Dir(d.path), target)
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

// keywordComment matches a one-line comment with a section's index terms: the tasks and symptoms for which readers need the section,
// in words that its text lacks. A word that has the same meaning on every page belongs in assets/synonyms.js instead.
var keywordComment = regexp.MustCompile(`^<!-- keywords: (.+) -->`)

func (d document) splitSections(summary string) (sections []section) {
	for _, n := range findAll[ast.Node](d.root) {
		if anchor := anchorOf(n); anchor != "" {
			title := n
			if n.Kind() == tableast.KindTableRow {
				title = n.FirstChild()
			}
			sections = append(sections, section{
				Address: address(d.path) + "#" + anchor, Title: d.textOf(title), Passages: []string{}, Weight: searchWeight(d.path),
				IsTerm: strings.HasPrefix(anchor, termPrefix),
			})
		}
		if len(sections) == 0 {
			continue
		}
		last := &sections[len(sections)-1]
		switch n.(type) {
		case *ast.Paragraph, *ast.TextBlock, *ast.CodeBlock, *ast.FencedCodeBlock, *tableast.TableHeader, *tableast.TableRow:
			last.Passages = append(last.Passages, d.textOf(n))
		case *ast.HTMLBlock:
			if match := keywordComment.FindSubmatch(n.Lines().Value(d.source)); match != nil {
				last.Keywords = string(match[1])
			}
		}
	}
	for i := range sections {
		sections[i].Page = sections[0].Title
		sections[0].Summary = summary
	}
	return sections
}
