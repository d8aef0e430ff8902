package completion

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
)

// Candidate is a completion and its description.
type Candidate struct{ Word, Help string }

// completions holds the result of completing one word.
type completions struct {
	candidates []Candidate
	files      bool // The shell should also complete file names.
}

// completer computes completions from kong's model of the command line.
type completer struct {
	model  *kong.Node
	values ValueSource
}

// parseState is the result of parsing the words before the last word.
type parseState struct {
	node        *kong.Node   // selected command
	flags       []*kong.Flag // flags that the selected command accepts
	global      []string     // global flags and their values, as typed
	pendingFlag *kong.Flag   // flag that still needs its value
	args        int          // number of positional arguments
	noFlags     bool         // -- was typed
}

// complete returns the completions of the last word. words are the words after the program name.
func (c completer) complete(words []string) completions {
	if len(words) == 0 {
		words = []string{""}
	}
	last := words[len(words)-1]
	t := c.parse(words[:len(words)-1])
	if t.pendingFlag != nil {
		return c.completeValue(t, t.pendingFlag.Value, "", last)
	}
	if name, value, ok := strings.Cut(last, "="); ok && strings.HasPrefix(last, "--") && !t.noFlags {
		if f := t.flag(name); f != nil {
			return c.completeValue(t, f.Value, name+"=", value)
		}
		return completions{}
	}
	if strings.HasPrefix(last, "-") && !t.noFlags {
		return filterByPrefix(t.flagCandidates(), last)
	}
	var out completions
	if t.args == 0 {
		for _, n := range t.node.Children {
			if !n.Hidden {
				out.candidates = append(out.candidates, Candidate{n.Name, n.Help})
			}
		}
	}
	out = filterByPrefix(out.candidates, last)
	if v := t.positional(); v != nil {
		more := c.completeValue(t, v, "", last)
		out.candidates, out.files = append(out.candidates, more.candidates...), more.files
	}
	return out
}

// parse determines the subcommand, flags and arguments that words select.
func (c completer) parse(words []string) parseState {
	t := parseState{node: c.model, flags: c.model.Flags}
	for _, w := range words {
		switch {
		case t.pendingFlag != nil:
			t.recordGlobal(t.pendingFlag, w)
			t.pendingFlag = nil
		case t.noFlags:
			t.args++
		case w == "--":
			t.noFlags = true
		case strings.HasPrefix(w, "-") && w != "-":
			name, _, hasValue := strings.Cut(w, "=")
			f := t.flag(name)
			if f == nil {
				continue
			}
			t.recordGlobal(f, w)
			if !hasValue && !f.IsBool() && !f.IsCounter() {
				t.pendingFlag = f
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

// recordGlobal saves w, which is the flag f or its value, if f is a top-level flag other than --help, --timeout and --json.
// The program's ValueSource, which supplies candidates such as node names, receives the saved words.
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
	i := slices.IndexFunc(t.node.Children, func(n *kong.Node) bool { return n.Name == w || slices.Contains(n.Aliases, w) })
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
		if clihelp.IsFlagName(f, name) {
			return f
		}
	}
	return nil
}

func (t *parseState) flagCandidates() []Candidate {
	var out []Candidate
	for _, f := range t.flags {
		if !f.Hidden {
			out = append(out, Candidate{"--" + f.Name, f.Help})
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

// completeValue returns the candidates for v: its enum values, the words of its complete tag, file names, or the
// candidates of the program's ValueSource. partial is the typed start of the value, and prefix is "--flag=" or "".
func (c completer) completeValue(t parseState, v *kong.Value, prefix, partial string) completions {
	var out []Candidate
	known, tagged := v.Tag.Get("complete"), v.Tag.Has("complete")
	switch {
	case v.Enum != "":
		for _, e := range v.EnumSlice() {
			if e != "" {
				out = append(out, Candidate{e, ""})
			}
		}
	case tagged:
		for word := range strings.FieldsSeq(known) {
			out = append(out, Candidate{word, ""})
		}
	case isPath(v):
		return completions{files: true}
	case c.values != nil:
		out = c.values(v, t.global)
	}
	for i := range out {
		out[i].Word = prefix + out[i].Word
	}
	return filterByPrefix(out, prefix+partial)
}

// filterByPrefix returns the candidates that start with the partly typed word.
func filterByPrefix(candidates []Candidate, partial string) completions {
	return completions{candidates: slices.DeleteFunc(candidates, func(o Candidate) bool { return !strings.HasPrefix(o.Word, partial) })}
}

// isPath reports whether v names a file or a directory.
func isPath(v *kong.Value) bool {
	return slices.Contains([]string{"path", "existingfile", "existingdir"}, v.Tag.Type) ||
		slices.Contains([]string{"FILE", "DIR", "PATH"}, v.Tag.PlaceHolder)
}
