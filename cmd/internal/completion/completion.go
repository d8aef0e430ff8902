// Package completion implements shell completion for xpd and pgctl.
//
// The shell scripts get their candidates from the program's hidden __complete command, so the scripts do not change when
// commands change.
package completion

import (
	"embed"
	"io"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/output"
)

// scripts has one script per shell, with PROGRAM in place of the program's name.
//
//go:embed script.*
var scripts embed.FS

// maxHelpWidth limits the description of a candidate, in columns.
const maxHelpWidth = 80

// Command is the completion command.
type Command struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Shell to print the script for: bash, zsh or fish."`
}

// Run prints the completion script.
func (c *Command) Run(parsed *kong.Context) error {
	script, err := scripts.ReadFile("script." + c.Shell)
	if err != nil {
		return err
	}
	_, err = io.WriteString(parsed.Stdout, strings.ReplaceAll(string(script), "PROGRAM", parsed.Model.Name))
	return err
}

// ValueSource returns the candidates for a flag or argument that only the program knows, such as node names. global
// holds the global flags that the user has typed.
type ValueSource func(v *kong.Value, global []string) []Candidate

// Request holds the arguments of __complete: the words after the program name. The last word is incomplete or empty.
type Request struct {
	Words []string `arg:"" optional:""`
}

// Respond prints the completions of the last word. The first line is "files" if the shell should complete file names,
// and "words" otherwise. Each further line has a candidate, a tab and a description. values can be nil.
func (r Request) Respond(w io.Writer, model *kong.Node, values ValueSource) error {
	out := completer{model: model, values: values}.complete(r.Words)
	var b strings.Builder
	if out.files {
		b.WriteString("files\n")
	} else {
		b.WriteString("words\n")
	}
	for _, o := range out.candidates {
		help, _, _ := strings.Cut(o.Help, "\n")
		b.WriteString(strings.TrimRight(o.Word+"\t"+output.Truncate(help, maxHelpWidth), "\t") + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}
