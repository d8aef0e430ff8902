package manual

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/alecthomas/chroma/v2"
	chromahtml "github.com/alecthomas/chroma/v2/formatters/html"
	"github.com/alecthomas/chroma/v2/lexers"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	tableast "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/renderer"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

// document is a parsed Markdown page.
type document struct {
	path   string
	source []byte
	root   ast.Node
}

// newMarkdown returns a converter that omits raw HTML except for anchors, and needs no inline styles, which the console's security policy forbids.
func newMarkdown() goldmark.Markdown {
	return goldmark.New(
		goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		goldmark.WithRendererOptions(renderer.WithNodeRenderers(util.Prioritized(highlighter{}, 0), util.Prioritized(anchorRenderer{}, 0))),
	)
}

// parse reads a page, and adapts its anchors and links to the site.
func (s *Site) parse(page string) (document, error) {
	source, err := fs.ReadFile(s.source, page)
	if err != nil {
		return document{}, fmt.Errorf("read the manual: %w", err)
	}
	d := document{path: page, source: source, root: newMarkdown().Parser().Parse(text.NewReader(source))}
	d.addAnchors()
	for _, link := range findAll[*ast.Link](d.root) {
		d.adaptLink(link)
	}
	return d, nil
}

// findAll returns the nodes of one type below root, in the order of the page.
func findAll[N ast.Node](root ast.Node) (found []N) {
	for child := root.FirstChild(); child != nil; child = child.NextSibling() {
		if n, ok := child.(N); ok {
			found = append(found, n)
		}
		found = append(found, findAll[N](child)...)
	}
	return found
}

var (
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	findingCode = regexp.MustCompile(`^XPD-D\d+$`)
)

// termPrefix starts the anchor of a glossary's row.
const termPrefix = "term-"

// addAnchors gives each heading the anchor that GitHub gives it. The table row of a finding gets the finding's code as its anchor,
// and the row of a glossary gets its term.
func (d document) addAnchors() {
	uses := map[string]int{}
	add := func(n ast.Node, title string) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
		if uses[anchor]++; uses[anchor] > 1 {
			anchor = fmt.Sprint(anchor, "-", uses[anchor]-1)
		}
		n.SetAttributeString("id", []byte(anchor))
	}
	for _, heading := range findAll[*ast.Heading](d.root) {
		add(heading, d.textOf(heading))
	}
	for _, row := range findAll[*tableast.TableRow](d.root) {
		if title := d.textOf(row.FirstChild()); findingCode.MatchString(title) {
			add(row, title)
		} else if header := row.Parent().FirstChild(); d.textOf(header.FirstChild()) == "Term" {
			add(row, termPrefix+title)
		}
	}
}

// anchorOf returns the anchor of a node, or "".
func anchorOf(n ast.Node) string {
	value, _ := n.AttributeString("id")
	anchor, _ := value.([]byte)
	return string(anchor)
}

// adaptLink points a link at the site's page. A link to a source file outside the manual becomes text that names the file.
func (d document) adaptLink(link *ast.Link) {
	destination := string(link.Destination)
	if strings.Contains(destination, ":") {
		return
	}
	file, _, _ := strings.Cut(destination, "#")
	sourceFile, isOutside := strings.CutPrefix(path.Join(path.Dir(d.path), file), "../")
	if !isOutside {
		link.Destination = []byte(address(destination))
		return
	}
	note := " (" + sourceFile + " in the source tree)"
	if strings.Contains(d.textOf(link), sourceFile) {
		note = " (in the source tree)"
	}
	parent := link.Parent()
	for link.HasChildren() {
		parent.InsertBefore(parent, link, link.FirstChild())
	}
	parent.ReplaceChild(parent, link, ast.NewString([]byte(note)))
}

// textOf returns the text of a node, without markup and with single spaces.
func (d document) textOf(n ast.Node) string {
	var b strings.Builder
	_ = ast.Walk(n, func(n ast.Node, isEntering bool) (ast.WalkStatus, error) { // The function returns no error.
		if isEntering {
			b.WriteString(d.ownText(n))
		}
		return ast.WalkContinue, nil
	})
	return collapseSpaces(b.String())
}

// ownText returns the text that a node has apart from its children.
func (d document) ownText(n ast.Node) string {
	switch n := n.(type) {
	case *ast.Text:
		if n.SoftLineBreak() {
			return string(n.Value(d.source)) + " "
		}
		return string(n.Value(d.source))
	case *ast.AutoLink:
		return string(n.Label(d.source))
	case *ast.String:
		return string(n.Value)
	case *ast.CodeBlock, *ast.FencedCodeBlock:
		return " " + string(n.Lines().Value(d.source))
	}
	if n.Type() == ast.TypeBlock {
		return " "
	}
	return ""
}

func collapseSpaces(s string) string { return strings.Join(strings.Fields(s), " ") }

// explicitAnchor matches the start of an anchor that keeps the links to a moved section working.
var explicitAnchor = regexp.MustCompile(`^<a id="[\w-]+">$`)

// anchorRenderer renders explicit anchors, and omits all other inline HTML.
type anchorRenderer struct{}

// RegisterFuncs implements renderer.NodeRenderer.
func (anchorRenderer) RegisterFuncs(r renderer.NodeRendererFuncRegisterer) {
	r.Register(ast.KindRawHTML, func(w util.BufWriter, source []byte, n ast.Node, isEntering bool) (_ ast.WalkStatus, err error) {
		raw, _ := n.(*ast.RawHTML)
		if tag := raw.Segments.Value(source); isEntering && explicitAnchor.Match(tag) {
			_, err = fmt.Fprintf(w, "%s</a>", tag)
		}
		return ast.WalkSkipChildren, err
	})
}

// highlighter renders fenced code blocks, with a CSS class for each token.
type highlighter struct{}

// RegisterFuncs implements renderer.NodeRenderer.
func (highlighter) RegisterFuncs(r renderer.NodeRendererFuncRegisterer) {
	r.Register(ast.KindFencedCodeBlock, func(w util.BufWriter, source []byte, n ast.Node, isEntering bool) (ast.WalkStatus, error) {
		block, _ := n.(*ast.FencedCodeBlock)
		if !isEntering {
			return ast.WalkContinue, nil
		}
		lexer := lexers.Get(string(block.Language(source)))
		if lexer == nil {
			lexer = lexers.Fallback
		}
		tokens, err := chroma.Coalesce(lexer).Tokenise(nil, string(block.Lines().Value(source)))
		if err != nil {
			return ast.WalkStop, err
		}
		return ast.WalkContinue, chromahtml.New(chromahtml.WithClasses(true)).Format(w, chroma.MustNewStyle("classes", nil), tokens)
	})
}
