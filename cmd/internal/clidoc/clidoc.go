// Package clidoc renders a kong command-line model as Markdown for the pages in docs/reference.
//
// The tests of xpd and pgctl use the package to check that those pages are current, and to regenerate them.
package clidoc

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
)

const (
	indexHeader     = "\n| Command | Description |\n|---|---|\n"
	parameterHeader = "\n| Argument or flag | Default | Description |\n|---|---|---|\n"
)

// Commands renders an index of the application's commands, its global flags, and one section per command.
// Hidden commands and flags are omitted, as they are in --help.
func Commands(app *kong.Application, examples clihelp.Examples) string {
	var b strings.Builder
	b.WriteString("## Commands\n")
	group := ""
	for i, command := range visibleChildren(app.Node) {
		if command.Group != nil && command.Group.Key != group {
			group = command.Group.Key
			fmt.Fprintf(&b, "\n### %s\n%s", group, indexHeader)
		} else if i == 0 {
			b.WriteString(indexHeader)
		}
		name := commandName(command)
		fmt.Fprintf(&b, "| [`%s`](#%s) | %s |\n", name, strings.ReplaceAll(name, " ", "-"), escapeText(command.Help))
	}
	b.WriteString("\n## Global flags\n")
	writeParameters(&b, app.Node, nil)
	common := findCommonFlags(app.Node)
	if len(common) > 0 {
		b.WriteString("\n## Common flags\n\nMany commands have these flags. Each command names the ones that it has.\n" + parameterHeader + strings.Join(common, ""))
	}
	for _, command := range visibleChildren(app.Node) {
		writeCommand(&b, command, examples, common, "##")
	}
	return b.String()
}

// Settings renders the flags of a command as the keys of its configuration file.
// The flag that names the file, fileFlag, is omitted because the file cannot set it.
func Settings(command *kong.Node, fileFlag string) string {
	var b strings.Builder
	b.WriteString("| Key | Environment variable | Type | Default | Description |\n|---|---|---|---|---|\n")
	for _, flag := range visibleFlags(command) {
		if flag.Name == fileFlag {
			continue
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n",
			flag.Name, formatCode(flag.Envs...), describeType(flag), describeDefault(flag.Value), describeValue(flag.Value))
	}
	return b.String()
}

func writeCommand(b *strings.Builder, command *kong.Node, examples clihelp.Examples, common []string, heading string) {
	fmt.Fprintf(b, "\n%s %s\n\n%s\n", heading, commandName(command), escapeText(command.Help))
	if command.Detail != "" {
		fmt.Fprintf(b, "\n%s\n", escapeText(command.Detail))
	}
	// Summary puts aliases in the middle of the usage line, where they would break a copied command.
	usage := commandName(command) + strings.TrimPrefix(command.Summary(), command.Path())
	fmt.Fprintf(b, "\n```text\n%s\n```\n", usage)
	if len(command.Aliases) > 0 {
		fmt.Fprintf(b, "\nAlias: %s.\n", formatCode(command.Aliases...))
	}
	if command.DefaultCmd != nil {
		fmt.Fprintf(b, "\nThe default subcommand is `%s`.\n", command.DefaultCmd.Name)
	}
	if len(command.Children) > 0 && len(visibleFlags(command)) > 0 {
		b.WriteString("\nThese flags apply to every subcommand:\n")
	}
	writeParameters(b, command, common)
	if own := examples.For(command); len(own) > 0 && len(command.Children) == 0 {
		fmt.Fprintf(b, "\nExamples:\n\n```sh\n%s\n```\n", own)
	}
	for _, child := range visibleChildren(command) {
		writeCommand(b, child, examples, common, heading+"#")
	}
}

// findCommonFlags returns the table rows of the flags that many commands have with the same default and description.
func findCommonFlags(root *kong.Node) (rows []string) {
	const minUses = 20
	uses := map[string]int{}
	for queue := visibleChildren(root); len(queue) > 0; queue = append(queue[1:], visibleChildren(queue[0])...) {
		for _, flag := range visibleFlags(queue[0]) {
			row := formatFlagRow(flag)
			if uses[row]++; uses[row] == minUses {
				rows = append(rows, row)
			}
		}
	}
	slices.Sort(rows)
	return rows
}

// writeParameters writes a table of the command's own arguments and flags. It only names the flags whose rows are in common.
func writeParameters(b *strings.Builder, command *kong.Node, common []string) {
	var rows, commonNames []string
	for _, argument := range command.Positional {
		rows = append(rows, fmt.Sprintf("| %s | %s | %s |\n", formatCode(argument.Summary()), describeDefault(argument), describeValue(argument)))
	}
	for _, flag := range visibleFlags(command) {
		if row := formatFlagRow(flag); slices.Contains(common, row) {
			commonNames = append(commonNames, "--"+flag.Name)
		} else {
			rows = append(rows, row)
		}
	}
	if len(rows) > 0 {
		b.WriteString(parameterHeader + strings.Join(rows, ""))
	}
	if len(commonNames) > 0 {
		fmt.Fprintf(b, "\n[Common flags](#common-flags): %s.\n", formatCode(commonNames...))
	}
}

func formatFlagRow(flag *kong.Flag) string {
	description := describeValue(flag.Value)
	if len(flag.Aliases) > 0 {
		description += " Alias: " + formatCode("--"+strings.Join(flag.Aliases, ", --")) + "."
	}
	if len(flag.Envs) > 0 {
		description += " Environment: " + formatCode(flag.Envs...) + "."
	}
	return fmt.Sprintf("| %s | %s | %s |\n", formatCode(flagSyntax(flag)), describeDefault(flag.Value), description)
}

func visibleChildren(command *kong.Node) []*kong.Node {
	return slices.DeleteFunc(slices.Clone(command.Children), func(child *kong.Node) bool { return child.Hidden })
}

func visibleFlags(command *kong.Node) []*kong.Flag {
	return slices.DeleteFunc(slices.Clone(command.Flags), func(flag *kong.Flag) bool { return flag.Hidden })
}

// commandName returns the words that select the command, starting with the program's name.
func commandName(command *kong.Node) string {
	if command.Parent == nil {
		return command.Name
	}
	return commandName(command.Parent) + " " + command.Name
}

func flagSyntax(flag *kong.Flag) string {
	if flag.Tag.Negatable != "" {
		return strings.Replace(flag.String(), "--", "--[no-]", 1)
	}
	return flag.String()
}

func describeDefault(value *kong.Value) string {
	switch {
	case clihelp.Default(value) != "":
		return formatCode(value.Default)
	case value.Required:
		return "required"
	default:
		return ""
	}
}

func describeValue(value *kong.Value) string {
	description := escapeText(value.Help)
	if value.Enum != "" {
		choices := slices.DeleteFunc(value.EnumSlice(), func(choice string) bool { return choice == "" })
		description += " Values: " + formatCode(choices...) + "."
	}
	return description
}

// describeType names the YAML type of a flag's value in a configuration file.
func describeType(flag *kong.Flag) string {
	switch goType := flag.Target.Type().String(); {
	case flag.IsBool():
		return "boolean"
	case flag.IsMap(), flag.PlaceHolder == "YAML":
		return "map"
	case flag.IsSlice():
		return "list"
	case goType == "time.Duration":
		return "duration"
	case goType == "int":
		return "integer"
	default:
		return "string"
	}
}

// formatCode formats values as comma-separated code spans that are safe in a table cell.
func formatCode(values ...string) string {
	spans := make([]string, len(values))
	for i, value := range values {
		spans[i] = "`" + strings.ReplaceAll(value, "|", `\|`) + "`"
	}
	return strings.Join(spans, ", ")
}

// escapeText keeps Markdown from interpreting plain help text as a table border, HTML, emphasis or a link.
func escapeText(text string) string {
	return strings.NewReplacer(`\`, `\\`, "|", `\|`, "<", `\<`, "*", `\*`, "[", `\[`, "](", `]\(`, "\n", " ").Replace(text)
}
