// Package clitest holds the checks that the tests of xpd and pgctl both run on their command lines.
package clitest

import (
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
	"github.com/xpd-platform/xpd/cmd/internal/version"
)

// NewParser returns a program's real parser, with additional options.
type NewParser func(...kong.Option) (*kong.Kong, error)

// build returns a parser that accepts the names of files that do not exist.
func (newParser NewParser) build(t *testing.T, options ...kong.Option) *kong.Kong {
	t.Helper()
	anyPath := kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		return ctx.Scan.PopValueInto("path", target.Addr().Interface())
	})
	parser, err := newParser(append(options, kong.NamedMapper("existingfile", anyPath), kong.NamedMapper("existingdir", anyPath))...)
	if err != nil {
		t.Fatal(err)
	}
	return parser
}

// CheckExamples checks that every example parses, and that every command's help shows an example.
func CheckExamples(t *testing.T, newParser NewParser, text string) {
	t.Helper()
	var help strings.Builder
	parser := newParser.build(t, kong.Writers(&help, &help), kong.Exit(func(int) {}))
	examples := clihelp.ParseExamples(text)
	for _, e := range examples {
		parsed, err := newParser.build(t, kong.Writers(io.Discard, io.Discard)).Parse(e.Args)
		if version.Printed(err) {
			continue
		}
		if err != nil {
			t.Errorf("the example does not parse: %v\n%s", err, e.Text)
		} else if !strings.Contains(examples.For(parsed.Selected()).String(), e.Text) {
			t.Errorf("no help shows the example; use the command's primary name:\n%s", e.Text)
		}
	}
	for _, command := range parser.Model.Leaves(true) {
		help.Reset()
		_, _ = parser.Parse(append(clihelp.CommandWords(command), "--help")) // Parsing continues because Exit returns.
		if !strings.Contains(help.String(), "\nExamples:\n  # ") {
			t.Errorf("%s has no example: add one to examples.txt", command.FullPath())
		}
	}
}

// CheckLayout checks that every top-level command has a group, and that every flag with a value has a placeholder.
func CheckLayout(t *testing.T, newParser NewParser) {
	t.Helper()
	model := newParser.build(t).Model
	for _, command := range model.Children {
		if command.Group == nil {
			t.Errorf("%s has no group", command.FullPath())
		}
	}
	for _, command := range model.Leaves(true) {
		for _, flag := range slices.Concat(command.AllFlags(true)...) {
			if p := flag.PlaceHolder; !flag.IsBool() && (p == "" || p[0] < 'A' || p[0] > 'Z') {
				t.Errorf("%s: --%s has the placeholder %q, want an uppercase name", command.FullPath(), flag.Name, p)
			}
		}
	}
}

// CheckReleasedNames checks that the commands and flags of earlier releases still work. Each line of released-names.txt has
// the form "RELEASED COMMAND | CURRENT COMMAND | RELEASED FLAGS".
func CheckReleasedNames(t *testing.T, newParser NewParser) {
	t.Helper()
	text, err := os.ReadFile("released-names.txt")
	if err != nil {
		t.Fatal(err)
	}
	parser := newParser.build(t)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		fields := strings.Split(line, "|")
		released, current := strings.Fields(fields[0]), strings.Fields(fields[1])
		traced, err := kong.Trace(parser, released)
		if err != nil || traced.Error != nil {
			t.Errorf("%q no longer parses", released)
			continue
		}
		command := traced.Selected()
		if len(released) < len(clihelp.CommandWords(command)) { // kong has selected the default subcommand.
			command = command.Parent
		}
		if got := clihelp.CommandWords(command); !slices.Equal(got, current) {
			t.Errorf("%q selects %q, want %q", released, got, current)
		}
		for name := range strings.FieldsSeq(fields[2]) {
			if !slices.ContainsFunc(traced.Flags(), func(f *kong.Flag) bool { return clihelp.IsFlagName(f, name) }) {
				t.Errorf("%q no longer has %s", released, name)
			}
		}
	}
}
