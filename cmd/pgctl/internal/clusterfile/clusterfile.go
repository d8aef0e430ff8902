// Package clusterfile reads and writes the YAML file of pgctl apply and pgctl export.
package clusterfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/internal/yamlfile"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// Content is the desired state that a file declares.
type Content struct {
	Settings spec.Settings `json:"settings,omitempty"`
	HBA      []string      `json:"hba,omitzero"` // nil if the file does not manage the rules

	spec.Objects
}

// File is a parsed file.
type File struct {
	Content

	name  string
	lines map[string]int // the line of each value, by pathKey
}

func pathKey(p spec.Path) string { return strings.Join(p, "\x00") }

// Parse parses and validates the text of a file. Each line of the error has the form NAME:LINE: PROBLEM.
func Parse(name string, text []byte) (*File, error) {
	root, err := parseDocument(text)
	if e, ok := errors.AsType[*yamlfile.Error](err); ok {
		return nil, fmt.Errorf("%s:%d: %w", name, max(e.Line, 1), e.Err)
	} else if err != nil {
		return nil, err
	}
	f := &File{name: name, lines: map[string]int{"": root.Line}}
	d := decoder{lines: f.lines}
	d.decode(root, reflect.ValueOf(&f.Content).Elem(), nil)
	problems := d.problems
	if len(problems) == 0 {
		f.HBA, problems = spec.NormalizeRules(f.HBA)
		problems = append(problems, f.Validate()...)
	}
	if len(problems) == 0 {
		return f, nil
	}
	slices.SortStableFunc(problems, func(a, b spec.Problem) int { return f.findLine(a.Path) - f.findLine(b.Path) })
	var errs []error
	for _, p := range problems {
		errs = append(errs, errors.New(f.Describe(p)))
	}
	return nil, errors.Join(errs...)
}

// parseDocument returns the top node of the only document that has content.
func parseDocument(text []byte) (*yaml.Node, error) {
	if line := yamlfile.FindNoBreakSpace(text); line > 0 {
		return nil, &yamlfile.Error{Line: line, Err: errors.New("the line has a no-break space: replace it with a normal space")}
	}
	if bytes.HasPrefix(text, []byte("```")) {
		return nil, &yamlfile.Error{Err: errors.New("the file starts with a Markdown code fence: remove the lines with ```")}
	}
	docs, err := yamlfile.ParseAll(text)
	docs = slices.DeleteFunc(docs, func(doc *yaml.Node) bool { return isNull(doc.Content[0]) })
	switch {
	case err != nil:
		return nil, err
	case len(docs) == 0:
		return nil, &yamlfile.Error{Err: errors.New("the file is empty: run pgctl export to get a file to start from")}
	case len(docs) > 1:
		return nil, &yamlfile.Error{Line: docs[1].Line, Err: errors.New("the file has a second document: remove the --- and merge the sections")}
	}
	return docs[0].Content[0], nil
}

// findLine returns the line of the value at p, or of its closest parent that is in the file.
func (f *File) findLine(p spec.Path) int {
	for len(p) > 0 && f.lines[pathKey(p)] == 0 {
		p = p[:len(p)-1]
	}
	return f.lines[pathKey(p)]
}

// Describe returns a problem with the file's name and the line of the value.
func (f *File) Describe(p spec.Problem) string {
	return fmt.Sprintf("%s:%d: %s", f.name, f.findLine(p.Path), p.Message)
}

// Write writes c in the format that Parse reads.
func Write(w io.Writer, c Content) error {
	root, err := yamlfile.ToNode(c)
	if err != nil {
		return err
	}
	setStyle(root, 0)
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	return errors.Join(enc.Encode(root), enc.Close())
}

// setStyle gives each rule a line of its own, and keeps the short lists below roles and databases on one line.
func setStyle(n *yaml.Node, depth int) {
	if n.Style = 0; n.Kind == yaml.SequenceNode && depth > 1 {
		n.Style = yaml.FlowStyle
	}
	for _, child := range n.Content {
		setStyle(child, depth+1)
	}
}
