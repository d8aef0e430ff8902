package main

import (
	stdbytes "bytes"
	"context"
	_ "embed" // of the scripts
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
)

// The completion scripts get their candidates from pgctl __complete, so they do not change when commands change.
var (
	//go:embed completion/pgctl.bash
	bashScript string
	//go:embed completion/pgctl.zsh
	zshScript string
	//go:embed completion/pgctl.fish
	fishScript string
)

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Run prints the script that a shell sources to complete pgctl's commands, flags and node names.
func (c *completionCmd) Run(env *env) error {
	script := map[string]string{"bash": bashScript, "zsh": zshScript, "fish": fishScript}[c.Shell]
	_, err := io.WriteString(env.out, script)
	return err
}

// completeCmd serves the completion scripts, which run pgctl __complete -- WORD… with the words after the program
// name. The last word is incomplete or empty.
type completeCmd struct {
	Words []string `arg:"" optional:""`
}

// Run prints the completions of the last word. The first line is "files" if the shell should complete file names, and
// "words" otherwise. Each further line has a candidate, a tab and a description.
func (c *completeCmd) Run(ctx context.Context, parsed *kong.Context, env *env) error {
	out := completer{model: parsed.Model.Node, members: func(global []string) []client.ClusterMember {
		return fetchMembers(ctx, global)
	}}.complete(c.Words)
	var b strings.Builder
	if out.files {
		b.WriteString("files\n")
	} else {
		b.WriteString("words\n")
	}
	for _, o := range out.options {
		help, _, _ := strings.Cut(o.help, "\n")
		b.WriteString(strings.TrimRight(o.word+"\t"+output.Truncate(help, width), "\t") + "\n")
	}
	_, err := io.WriteString(env.out, b.String())
	return err
}

// fetchMembers lists the members with a short timeout, using the global flags of the command that is being typed.
func fetchMembers(ctx context.Context, global []string) []client.ClusterMember {
	var out stdbytes.Buffer
	args := append(slices.Clone(global), "status", "--json", "--timeout", fallbackTimeout.String())
	_ = run(ctx, args, strings.NewReader(""), &out, io.Discard) // A degraded cluster returns an error but still prints its members.
	var c client.Cluster
	if json.Unmarshal(out.Bytes(), &c) != nil {
		return nil // Offer no node names.
	}
	return c.Members
}

// option is a completion candidate and its description.
type option struct{ word, help string }

type options struct {
	options []option
	files   bool
}

// completer computes completions from kong's model of the command line.
type completer struct {
	model   *kong.Node
	members func(global []string) []client.ClusterMember
}

// parseState is the result of parsing the words before the last word.
type parseState struct {
	node    *kong.Node
	flags   []*kong.Flag
	global  []string   // global flags and their values, as typed
	waiting *kong.Flag // flag that still needs its value
	args    int        // number of positional arguments
	noFlags bool       // -- was typed
}

func (c completer) complete(words []string) options {
	if len(words) == 0 {
		words = []string{""}
	}
	last := words[len(words)-1]
	t := c.parse(words[:len(words)-1])
	if t.waiting != nil {
		return c.completeValue(t, t.waiting.Value, "", last)
	}
	if name, value, ok := strings.Cut(last, "="); ok && strings.HasPrefix(last, "--") && !t.noFlags {
		if f := t.flag(name); f != nil {
			return c.completeValue(t, f.Value, name+"=", value)
		}
		return options{}
	}
	if strings.HasPrefix(last, "-") && !t.noFlags {
		return filterByPrefix(t.flagOptions(), last)
	}
	var out options
	if t.args == 0 {
		for _, n := range t.node.Children {
			if !n.Hidden {
				out.options = append(out.options, option{n.Name, n.Help})
			}
		}
	}
	out = filterByPrefix(out.options, last)
	if v := t.positional(); v != nil {
		more := c.completeValue(t, v, "", last)
		out.options, out.files = append(out.options, more.options...), more.files
	}
	return out
}

// parse determines the subcommand, flags and arguments that words select.
func (c completer) parse(words []string) parseState {
	t := parseState{node: c.model, flags: c.model.Flags}
	for _, w := range words {
		switch {
		case t.waiting != nil:
			t.recordGlobal(t.waiting, w)
			t.waiting = nil
		case t.noFlags:
			t.args++
		case w == "--":
			t.noFlags = true
		case strings.HasPrefix(w, "-") && w != "-":
			name, _, valued := strings.Cut(w, "=")
			f := t.flag(name)
			if f == nil {
				continue
			}
			t.recordGlobal(f, w)
			if !valued && !f.IsBool() && !f.IsCounter() {
				t.waiting = f
			}
		default:
			t.consumeWord(w)
		}
	}
	if t.node.DefaultCmd != nil {
		t.flags = append(t.flags, t.node.DefaultCmd.Flags...)
	}
	return t
}

// recordGlobal saves w, which is the flag f or its value, if f is a global flag that fetchMembers should pass on.
func (t *parseState) recordGlobal(f *kong.Flag, w string) {
	root := t.node
	for root.Parent != nil {
		root = root.Parent
	}
	if slices.Contains(root.Flags, f) && !slices.Contains([]string{"help", "timeout", "json"}, f.Name) {
		t.global = append(t.global, w)
	}
}

// consumeWord handles a word that is not a flag: a subcommand or a positional argument.
func (t *parseState) consumeWord(w string) {
	i := slices.IndexFunc(t.node.Children, func(n *kong.Node) bool { return n.Name == w })
	if i < 0 || t.args > 0 {
		t.args++
		return
	}
	t.node = t.node.Children[i]
	t.flags = slices.Concat(t.flags, t.node.Flags)
}

// flag returns the flag called name, with its dashes, or nil.
func (t *parseState) flag(name string) *kong.Flag {
	for _, f := range t.flags {
		if name == "--"+f.Name || (f.Short != 0 && name == "-"+string(f.Short)) {
			return f
		}
	}
	return nil
}

func (t *parseState) flagOptions() []option {
	var out []option
	for _, f := range t.flags {
		if !f.Hidden {
			out = append(out, option{"--" + f.Name, f.Help})
		}
	}
	return out
}

// positional returns the next positional argument to complete, or nil.
func (t *parseState) positional() *kong.Value {
	args := t.node.Positional
	if n := len(args); t.args >= n && n > 0 && args[n-1].IsCumulative() {
		return args[n-1]
	}
	if t.args >= len(args) {
		return nil
	}
	return args[t.args]
}

// completeValue returns the candidates for v: its enum values, the words of its complete tag, file names or, if the
// name of v suggests a node, the cluster's node names.
func (c completer) completeValue(t parseState, v *kong.Value, prefix, begun string) options {
	var out []option
	known, tagged := v.Tag.Get("complete"), v.Tag.Has("complete")
	switch {
	case v.Enum != "":
		for _, e := range v.EnumSlice() {
			if e != "" {
				out = append(out, option{e, ""})
			}
		}
	case tagged:
		for word := range strings.FieldsSeq(known) {
			out = append(out, option{word, ""})
		}
	case v.Tag.Type == "path" || v.Tag.Type == "existingfile":
		return options{files: true}
	case slices.Contains([]string{"node", "other", "old", "to"}, v.Name):
		for _, m := range c.members(t.global) {
			out = append(out, option{string(m.ID), fmt.Sprintf("%s, %s", m.HTTP, formatTags(m))})
		}
	}
	for i := range out {
		out[i].word = prefix + out[i].word
	}
	return filterByPrefix(out, prefix+begun)
}

// filterByPrefix returns the candidates that start with the partly typed word.
func filterByPrefix(all []option, begun string) options {
	return options{options: slices.DeleteFunc(all, func(o option) bool { return !strings.HasPrefix(o.word, begun) })}
}
