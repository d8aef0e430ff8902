package clihelp

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Example is a shell command with a comment that gives the command's purpose.
type Example struct {
	Text string   // the comment and the command, as written
	Args []string // the command's arguments, without the program name or a redirection
}

// Examples are the examples of one program.
type Examples []Example

// ParseExamples parses an examples file. Blank lines separate the examples. Each example has comment lines that start
// with # and one command, which can use single quotes, line continuations and a redirection of its output.
func ParseExamples(text string) Examples {
	var examples Examples
	for block := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		command := block
		for strings.HasPrefix(command, "#") {
			_, command, _ = strings.Cut(command, "\n")
		}
		command, _, _ = strings.Cut(strings.ReplaceAll(command, "\\\n", " "), " > ")
		_, args, _ := strings.Cut(command, " ")
		examples = append(examples, Example{Text: block, Args: splitWords(args)})
	}
	return examples
}

// splitWords splits text at spaces, and treats text in single quotes as one word.
func splitWords(text string) []string {
	var words []string
	for i, part := range strings.Split(text, "'") {
		if i%2 == 1 {
			words = append(words, part)
		} else {
			words = append(words, strings.Fields(part)...)
		}
	}
	return words
}

// For returns the examples of a command. For a command with subcommands, it returns the first example of each
// subcommand.
func (all Examples) For(command *kong.Node) Examples {
	var found Examples
	for _, child := range command.Children {
		if examples := all.For(child); len(examples) > 0 {
			found = append(found, examples[0])
		}
	}
	if len(command.Children) > 0 {
		return found
	}
	path := CommandWords(command)
	return slices.DeleteFunc(slices.Clone(all), func(e Example) bool {
		return !slices.Equal(e.Args[:min(len(path), len(e.Args))], path)
	})
}

// String returns the examples in the format of an examples file, without a final newline.
func (all Examples) String() string {
	texts := make([]string, len(all))
	for i, e := range all {
		texts[i] = e.Text
	}
	return strings.Join(texts, "\n\n")
}

// CommandWords returns the words that select a command, without the program name or aliases.
func CommandWords(command *kong.Node) []string {
	if command.Parent == nil {
		return nil
	}
	return append(CommandWords(command.Parent), command.Name)
}
