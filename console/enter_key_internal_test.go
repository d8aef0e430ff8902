package console

import (
	"html/template"
	"slices"
	"strings"
	"testing"
	"text/template/parse"

	"golang.org/x/net/html"

	"github.com/xpd-platform/xpd/console/internal/web"
)

// Enter in a one-line field presses the first button of its form. That button must not choose between actions, or approve a change.
func TestTemplates_enterDecidesNothing(t *testing.T) {
	t.Parallel()
	checked := 0
	for name, page := range web.ParseTemplates(pageFiles, templateFuncs(web.NewStaticAssets(staticFiles))) {
		if page.Lookup("main") == nil {
			continue
		}
		for _, form := range listPostedForms(flattenTemplate(page, page.Lookup("main").Tree.Root, nil)) {
			if !form.hasOneLineField || len(form.buttons) == 0 {
				continue
			}
			checked++
			first := form.buttons[0]
			hasChoice := slices.ContainsFunc(form.buttons, func(b submitButton) bool { return b.action != first.action })
			if !first.isHarmless() && (hasChoice || strings.HasPrefix(first.text, "Approve")) {
				t.Errorf("%s: Enter presses %q. Start the form with a hidden button that previews or is disabled", name, first.text)
			}
		}
	}
	if checked < 20 {
		t.Errorf("only %d forms were found", checked)
	}
}

// flattenTemplate returns the markup of all branches of a template, including the templates that it calls. It omits recursive calls.
func flattenTemplate(page *template.Template, list *parse.ListNode, callers []string) string {
	if list == nil {
		return ""
	}
	var out strings.Builder
	addBranches := func(b parse.BranchNode) {
		out.WriteString(flattenTemplate(page, b.List, callers) + flattenTemplate(page, b.ElseList, callers))
	}
	for _, node := range list.Nodes {
		switch n := node.(type) {
		case *parse.TextNode:
			out.Write(n.Text)
		case *parse.IfNode:
			addBranches(n.BranchNode)
		case *parse.RangeNode:
			addBranches(n.BranchNode)
		case *parse.WithNode:
			addBranches(n.BranchNode)
		case *parse.TemplateNode:
			if !slices.Contains(callers, n.Name) {
				out.WriteString(flattenTemplate(page, page.Lookup(n.Name).Tree.Root, append(callers, n.Name)))
			}
		default:
			out.WriteString("x")
		}
	}
	return out.String()
}

type postedForm struct {
	hasOneLineField bool
	buttons         []submitButton
}

type submitButton struct {
	action, text string
	isDisabled   bool
}

func (b submitButton) isHarmless() bool { return b.isDisabled || strings.HasPrefix(b.text, "Preview") }

func listPostedForms(markup string) (forms []*postedForm) {
	form, tokens := new(postedForm), html.NewTokenizer(strings.NewReader(markup))
	for tokens.Next() != html.ErrorToken {
		tag, attributes := tokens.Token(), map[string]string{}
		for _, a := range tag.Attr {
			attributes[a.Key] = a.Val
		}
		switch {
		case tag.Type == html.TextToken:
		case tag.Data == "form":
			if form = new(postedForm); attributes["method"] == "post" {
				forms = append(forms, form)
			}
		case tag.Data == "input" && attributes["type"] != "hidden":
			form.hasOneLineField = true
		case tag.Data == "button" && tag.Type == html.StartTagToken:
			_, isDisabled := attributes["disabled"]
			tokens.Next()
			form.buttons = append(form.buttons, submitButton{attributes["name"] + "=" + attributes["value"], tokens.Token().Data, isDisabled})
		}
	}
	return forms
}
