// Package flagfile reads a command's flags from a YAML file whose keys are the flag names:
//
//	node: n1
//	host-name: [lb.example, pool]
//	pg-setting:
//	  work_mem: 64MB
//
// The order of precedence is the command line, the environment, the file, and then the default.
package flagfile

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// Path is the type of the flag that names the file. Declare that flag on the command that the file configures.
type Path string

// Read loads the file that the flag called name points to, and makes its values available to the selected command. Call
// Read from the command's BeforeResolve hook.
func Read(ctx *kong.Context, name string) error {
	flags := configurableFlags(ctx)
	i := slices.IndexFunc(flags, func(f *kong.Flag) bool { return f.Name == name })
	if i < 0 {
		return fmt.Errorf("unknown flag --%s", name)
	}
	path, _ := ctx.FlagValue(flags[i]).(Path)
	if path == "" {
		path = Path(fromEnvironment(flags[i]))
	}
	if path == "" {
		return nil
	}
	flags = slices.Delete(slices.Clone(flags), i, i+1) // The file cannot name another file.
	text, err := os.ReadFile(string(path))
	if err != nil {
		return fmt.Errorf("--%s: %w", name, err)
	}
	found, err := parse(string(path), text, flags)
	if err != nil {
		return err
	}
	ctx.AddResolver(found)
	return nil
}

func configurableFlags(ctx *kong.Context) []*kong.Flag {
	var flags []*kong.Flag
	for _, f := range ctx.Selected().Flags {
		if !f.Hidden && f.Name != "help" {
			flags = append(flags, f)
		}
	}
	return flags
}

func fromEnvironment(f *kong.Flag) string {
	for _, name := range f.Envs {
		if value, ok := os.LookupEnv(name); ok {
			return value
		}
	}
	return ""
}

// fileValues holds the values in the file, by flag.
type fileValues map[*kong.Flag]any

// Validate implements kong.Resolver. It does nothing, because parse has validated the file.
func (v fileValues) Validate(*kong.Application) error { return nil }

// Resolve implements kong.Resolver.
func (v fileValues) Resolve(_ *kong.Context, _ *kong.Path, f *kong.Flag) (any, error) {
	for _, name := range f.Envs {
		if _, ok := os.LookupEnv(name); ok {
			return nil, nil //nolint:nilnil // tells kong that this resolver has no value
		}
	}
	return v[f], nil
}

// parse reads the flag values in text. The error for an unknown key or an invalid value includes the line number.
func parse(path string, text []byte, flags []*kong.Flag) (fileValues, error) {
	top, err := yamlfile.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if top == nil { // The file has only comments.
		return fileValues{}, nil
	}
	if top.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("%s:%d: expected a YAML mapping of flag names to values, such as node: n1", path, top.Line)
	}
	out := fileValues{}
	for key, value := range yamlfile.Fields(top) {
		f, err := findFlag(flags, key.Value)
		if duplicate := findNestedDuplicate(value); err == nil && duplicate != nil && !f.IsMap() { // In a map flag the last duplicate wins, as on the command line.
			key, err = duplicate, errors.New("duplicate key")
		}
		if err == nil && out[f] != nil {
			err = errors.New("duplicate key")
		}
		if err == nil && value.Tag != "!!null" { // A key without a value is ignored.
			out[f] = Plain(value)
			err = checkValue(f, out[f])
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %s: %w", path, key.Line, key.Value, err)
		}
	}
	return out, nil
}

// findNestedDuplicate returns a duplicate key in n or its descendants, or nil.
func findNestedDuplicate(n *yaml.Node) *yaml.Node {
	duplicate := yamlfile.FindDuplicate(n)
	for i := 0; duplicate == nil && i < len(n.Content); i++ {
		duplicate = findNestedDuplicate(n.Content[i])
	}
	return duplicate
}

// findFlag returns the flag with the given name, in which underscores may replace dashes. The error suggests a similar name.
func findFlag(flags []*kong.Flag, name string) (*kong.Flag, error) {
	const minPrefix = 3 // shortest common prefix for a suggestion
	closest, longestPrefix := "", minPrefix-1
	dashed := strings.ReplaceAll(name, "_", "-")
	for _, f := range flags {
		if f.Name == dashed {
			return f, nil
		}
		if n := commonPrefixLen(f.Name, dashed); n > longestPrefix {
			closest, longestPrefix = f.Name, n
		}
	}
	if closest != "" {
		return nil, fmt.Errorf("unknown setting; did you mean %s?", closest)
	}
	return nil, errors.New("unknown setting; the valid settings are the flags that --help lists, without their leading dashes")
}

// commonPrefixLen returns the length of the common prefix of a and b.
func commonPrefixLen(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// Plain converts a YAML node to lists, maps and strings. Numbers also become strings, as kong would read them from the
// command line.
func Plain(n *yaml.Node) any {
	switch n = yamlfile.Resolve(n); n.Kind {
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, c := range n.Content {
			list[i] = Plain(c)
		}
		return list
	case yaml.MappingNode:
		set := make(map[string]any, len(n.Content)/2)
		for key, value := range yamlfile.Fields(n) {
			set[key.Value] = Plain(value)
		}
		return set
	case yaml.ScalarNode, yaml.DocumentNode, yaml.AliasNode:
	}
	return n.Value
}

// checkValue returns an error if the flag does not accept value. It leaves the flag unchanged.
func checkValue(f *kong.Flag, value any) error {
	target := reflect.New(f.Target.Type()).Elem()
	set := f.Set
	defer func() { f.Set = set }()
	return f.Parse(kong.Scan().PushTyped(value, kong.FlagValueToken), target)
}
