// Package clihelp formats the --help output of xpd and pgctl: commands in groups, defaults, aliases and examples.
//
// The package adds two struct tags to kong's. The detail tag of a command holds text that follows the summary in the
// command's own help. The nodefault tag hides a flag's default if that default only means "not set".
package clihelp

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Options returns the kong options that format the help and parse numbers. examples is the text of the program's
// examples file.
func Options(examples string) []kong.Option {
	return append(decimalIntegers(), unambiguousFloats(),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true, FlagsLast: true}),
		kong.ValueFormatter(formatValue),
		kong.PostBuild(func(k *kong.Kong) error {
			applyTags(k.Model.Node)
			return nil
		}),
		kong.Help(func(options kong.HelpOptions, ctx *kong.Context) error {
			if ctx.Selected() == nil {
				return kong.DefaultHelpPrinter(options, ctx)
			}
			return printCommandHelp(options, ctx, ParseExamples(examples))
		}),
	)
}

// applyTags sets the details and group titles of all commands below parent.
func applyTags(parent *kong.Node) {
	for _, command := range parent.Children {
		if detail := command.Tag.Get("detail"); detail != "" {
			command.Detail = detail
		}
		if command.Group != nil {
			command.Group.Title = command.Group.Key + ":"
		}
		applyTags(command)
	}
}

// printCommandHelp prints kong's help for the selected command, followed by the command's aliases and examples.
func printCommandHelp(options kong.HelpOptions, ctx *kong.Context, examples Examples) error {
	command := ctx.Selected()
	// kong would put the aliases into the usage line, and would use the group as the heading of the subcommands.
	aliases, group := command.Aliases, command.Group
	command.Aliases, command.Group = nil, nil
	err := kong.DefaultHelpPrinter(options, ctx)
	command.Aliases, command.Group = aliases, group
	if err != nil || options.Summary {
		return err
	}
	var b strings.Builder
	if len(aliases) > 0 {
		fmt.Fprintf(&b, "\nAliases: %s\n", strings.Join(aliases, ", "))
	}
	if own := examples.For(command); len(own) > 0 {
		b.WriteString("\nExamples:\n")
		for line := range strings.Lines(own.String() + "\n") {
			if line != "\n" {
				b.WriteString("  ")
			}
			b.WriteString(line)
		}
	}
	_, err = io.WriteString(ctx.Stdout, b.String())
	return err
}

// formatValue returns the help of a flag or argument, with its default and aliases.
func formatValue(value *kong.Value) string {
	help := kong.DefaultHelpValueFormatter(value)
	if text := Default(value); text != "" {
		if value.IsSlice() {
			text = strings.ReplaceAll(text, ",", ", ") // Let a long list wrap.
		}
		help += " Default: " + text + "."
	}
	if aliases := value.Tag.Aliases; len(aliases) > 0 {
		help += " Alias: --" + strings.Join(aliases, ", --") + "."
	}
	return help
}

// Default returns the default to show for a flag or argument, or "" if there is none.
func Default(value *kong.Value) string {
	if value.Tag.Has("nodefault") {
		return ""
	}
	return value.Default
}

// IsFlagName reports whether name, with its dashes, is the name, the short name or an alias of flag.
func IsFlagName(flag *kong.Flag, name string) bool {
	if long, ok := strings.CutPrefix(name, "--"); ok {
		return long == flag.Name || slices.Contains(flag.Aliases, long)
	}
	return flag.Short != 0 && name == "-"+string(flag.Short)
}
