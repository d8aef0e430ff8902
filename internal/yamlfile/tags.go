package yamlfile

import (
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// RejectTags returns an *Error if a value in the documents of text starts with an unquoted exclamation mark. YAML reads the mark
// as a tag and drops it, which would remove or invert a negated condition. Standard tags such as !!str are allowed.
func RejectTags(text []byte, docs []*yaml.Node) error {
	// The nodes keep no trace of a mark that stands alone, so the check reads the text at each node's position.
	decoded, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), text) // Parsing reports an invalid encoding.
	var lines [][]rune
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(decoded))) {
		lines = append(lines, []rune(line))
	}
	return findTag(lines, docs)
}

func findTag(lines [][]rune, nodes []*yaml.Node) error {
	for _, n := range nodes {
		startsWithMark := n.Line <= len(lines) && n.Column <= len(lines[n.Line-1]) && lines[n.Line-1][n.Column-1] == '!'
		if hasTag := n.Style&yaml.TaggedStyle != 0; hasTag && !strings.HasPrefix(n.Tag, "!!") || !hasTag && startsWithMark {
			return &Error{n.Line, errors.New("YAML drops an exclamation mark at the start of a value: put the whole value in single quotes"), true}
		}
		if err := findTag(lines, n.Content); err != nil {
			return err
		}
	}
	return nil
}
