package experiment

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Bounds of the tags of an experiment or a flag.
const (
	maxTags      = 20
	maxTagLength = 40 // characters
)

// HasTag reports whether the experiment has the tag. Case does not matter.
func (d Definition) HasTag(tag string) bool {
	return slices.ContainsFunc(d.Tags, func(t string) bool { return strings.EqualFold(t, tag) })
}

// HasTag reports whether the flag has the tag. Case does not matter.
func (d FlagDefinition) HasTag(tag string) bool { return Definition{Tags: d.Tags}.HasTag(tag) }

// validateTags rejects commas, because forms and command lines separate tags with commas.
func (d Definition) validateTags() error {
	if len(d.Tags) > maxTags {
		return invalid("tags", "must have at most %d tags", maxTags)
	}
	for i, tag := range d.Tags {
		field := "tags[" + strconv.Itoa(i) + "]"
		switch {
		case tag == "" || utf8.RuneCountInString(tag) > maxTagLength || !utf8.ValidString(tag) || strings.ContainsFunc(tag, unicode.IsControl):
			return invalid(field, "must be one line of 1 to %d characters", maxTagLength)
		case strings.Contains(tag, ","):
			return invalid(field, "the tag %q must not contain a comma: list each tag separately", tag)
		case strings.TrimSpace(tag) != tag:
			return invalid(field, "the tag %q must not start or end with a space", tag)
		case Definition{Tags: d.Tags[:i]}.HasTag(tag):
			return invalid(field, "the tag %q is used twice: remove one, because case does not distinguish tags", tag)
		}
	}
	return nil
}
