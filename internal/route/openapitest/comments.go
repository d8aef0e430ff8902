package openapitest

import (
	"cmp"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"strings"
)

const modulePrefix = "github.com/xpd-platform/xpd/"

// comment is the documentation of a type or a field.
type comment struct {
	text       string             // The first paragraph, on one line.
	directives map[string]string  // The argument of each //openapi: directive.
	fields     map[string]comment // The comments of a struct's fields, by Go name.
}

func (c comment) has(directive string) bool {
	_, ok := c.directives[directive]
	return ok
}

// commentIndex holds the comments of types by package path and type name.
type commentIndex map[string]map[string]comment

func isInModule(t reflect.Type) bool { return strings.HasPrefix(t.PkgPath(), modulePrefix) }

// lookUpComment returns the comment of t. It parses the source of t's package on first use.
func (g *generator) lookUpComment(t reflect.Type) comment {
	if !isInModule(t) {
		return comment{}
	}
	if g.comments[t.PkgPath()] == nil {
		g.comments[t.PkgPath()] = map[string]comment{}
		if err := parsePackage(t.PkgPath(), g.comments[t.PkgPath()]); err != nil {
			g.failf("read the comments of %s: %w", t.PkgPath(), err)
		}
	}
	name, _, _ := strings.Cut(t.Name(), "[")
	return g.comments[t.PkgPath()][name]
}

// parsePackage adds the comments of a package's top-level types to comments.
func parsePackage(path string, comments map[string]comment) error {
	root, err := findModuleRoot()
	if err != nil {
		return err
	}
	dir, externalTest := strings.CutSuffix(strings.TrimPrefix(path, modulePrefix), "_test")
	names, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
	if err != nil {
		return err
	}
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		if strings.HasSuffix(file.Name.Name, "_test") == externalTest {
			collectTypeComments(file, comments)
		}
	}
	return nil
}

func collectTypeComments(file *ast.File, comments map[string]comment) {
	for _, decl := range file.Decls {
		group, ok := decl.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, spec := range group.Specs {
			if spec, ok := spec.(*ast.TypeSpec); ok {
				comments[spec.Name.Name] = parseComment(spec.Type, cmp.Or(spec.Doc, group.Doc))
			}
		}
	}
}

// parseComment reads the comments of a type or a field whose type expression is expr.
func parseComment(expr ast.Expr, groups ...*ast.CommentGroup) comment {
	c := comment{directives: map[string]string{}, fields: map[string]comment{}}
	for _, group := range groups {
		if group == nil {
			continue
		}
		paragraph, _, _ := strings.Cut(group.Text(), "\n\n")
		c.text = cmp.Or(c.text, strings.Join(strings.Fields(paragraph), " "))
		for _, line := range group.List {
			if directive, ok := strings.CutPrefix(line.Text, "//openapi:"); ok {
				name, argument, _ := strings.Cut(directive, " ")
				c.directives[name] = argument
			}
		}
	}
	ast.Inspect(expr, func(node ast.Node) bool {
		field, ok := node.(*ast.Field)
		if ok {
			for _, name := range field.Names {
				c.fields[name.Name] = parseComment(field.Type, field.Doc, field.Comment)
			}
		}
		return !ok
	})
	return c
}

func findModuleRoot() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", cmp.Or(err, errors.New("the working directory is not in a Go module"))
}
