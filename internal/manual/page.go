package manual

import (
	"bytes"
	"fmt"
	"html/template"
	"strings"

	"github.com/yuin/goldmark/ast"
	tableast "github.com/yuin/goldmark/extension/ast"
)

// contentsPage is the page that lists the pages of its directory.
const contentsPage = "README.md"

// link is an entry of a navigation list.
type link struct{ Title, Address, Summary string }

// chapter is a group of pages in the table of contents.
type chapter struct {
	Title string
	Pages []link
}

// readContents reads the table of contents. Each table row whose first cell is a link is a page of the chapter above the table.
func (s *Site) readContents() (chapters []chapter, err error) {
	d, err := s.parse(contentsPage)
	if err != nil {
		return nil, err
	}
	for block := d.root.FirstChild(); block != nil; block = block.NextSibling() {
		if _, isTable := block.(*tableast.Table); !isTable || block.PreviousSibling() == nil {
			continue
		}
		c := chapter{Title: d.textOf(block.PreviousSibling())}
		for _, row := range findAll[*tableast.TableRow](block) {
			if page, ok := row.FirstChild().FirstChild().(*ast.Link); ok {
				c.Pages = append(c.Pages, link{d.textOf(page), string(page.Destination), d.textOf(row.LastChild())})
			}
		}
		chapters = append(chapters, c)
	}
	return chapters, nil
}

// frame is the data of the template page.html.
type frame struct {
	Address  string
	Title    string
	Body     template.HTML
	Sections []link
	Contents []chapter
}

// Root returns the relative address of the site's top directory.
func (f frame) Root() string { return strings.Repeat("../", strings.Count(f.Address, "/")) }

// IsSearch reports whether the page shows search results.
func (f frame) IsSearch() bool { return f.Address == searchFile }

func (s *Site) renderPage(page string) ([]byte, error) {
	d, err := s.parse(page)
	if err != nil {
		return nil, err
	}
	var body strings.Builder
	if err := newMarkdown().Renderer().Render(&body, d.source, d.root); err != nil {
		return nil, fmt.Errorf("render %s: %w", page, err)
	}
	f := frame{Address: address(page), Body: template.HTML(body.String())} //nolint:gosec // The renderer escapes text and omits raw HTML.
	for _, heading := range findAll[*ast.Heading](d.root) {
		switch heading.Level {
		case 1:
			f.Title = d.textOf(heading)
		case 2:
			f.Sections = append(f.Sections, link{Title: d.textOf(heading), Address: anchorOf(heading)})
		}
	}
	return s.renderFrame(f)
}

func (s *Site) renderSearchPage() ([]byte, error) {
	return s.renderFrame(frame{Address: searchFile, Title: "Search"})
}

func (s *Site) renderFrame(f frame) (page []byte, err error) {
	if f.Contents, err = s.contents(); err != nil {
		return nil, err
	}
	layout, err := template.ParseFS(assets, "assets/page.html")
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = layout.Execute(&b, f)
	return b.Bytes(), err
}
