package experiment_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestTags_limits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		tags  []string
		field string // empty if the tags are valid
	}{
		{strings.Split("abcdefghijklmnopqrst", ""), ""},
		{strings.Split("abcdefghijklmnopqrstu", ""), "tags"},
		{[]string{strings.Repeat("ü", 40), "Q1 2027"}, ""},
		{[]string{strings.Repeat("a", 41)}, "tags[0]"},
		{[]string{"a", ""}, "tags[1]"},
		{[]string{"a,b"}, "tags[0]"},
		{[]string{" a"}, "tags[0]"},
		{[]string{"a\x00"}, "tags[0]"},
		{[]string{"a\xff"}, "tags[0]"},
		{[]string{"Pricing", "b", "pricing"}, "tags[2]"},
	} {
		d := experiment.Definition{Key: "button", Layer: "page", Tags: c.tags, Treatments: []experiment.Treatment{{Key: "old", Control: true, Weight: 1}}}
		err := d.Validate()
		if bad, ok := errors.AsType[*experiment.InvalidError](err); c.field == "" && err != nil || c.field != "" && (!ok || bad.Field != c.field) {
			t.Errorf("tags %q: %v, want an error in the field %q", c.tags, err, c.field)
		}
	}
}
