// Package ignored counts the filled cells of a file that an import or a feed does not store, so that no value
// disappears without a note.
package ignored

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

// These limits bound the memory of a Tally and the length of its notes.
const (
	maxEntries  = 40
	maxExamples = 10
)

// Reason explains why values are ignored.
type Reason struct {
	Because string // completes the sentence "5 values were ignored, because ..."
	Advice  string // how to store the values; may be empty
}

// Tally counts ignored values by source and reason. The zero value is ready to use.
type Tally struct{ entries []entry }

type entry struct {
	source   string
	reason   Reason
	values   int64
	examples []string
	more     bool // there are further examples
}

// Add counts one value. source says where the value is, such as "column amount". example, such as the type of the
// row, is listed after the reason unless it is empty.
func (t *Tally) Add(source string, reason Reason, example string) {
	find := func() int {
		return slices.IndexFunc(t.entries, func(e entry) bool { return e.source == source && e.reason == reason })
	}
	i := find()
	if i < 0 && len(t.entries) >= maxEntries {
		source = "other columns"
		i = find()
	}
	if i < 0 {
		i, t.entries = len(t.entries), append(t.entries, entry{source: source, reason: reason})
	}
	e := &t.entries[i]
	switch e.values++; {
	case example == "" || slices.Contains(e.examples, example):
	case len(e.examples) < maxExamples:
		e.examples = append(e.examples, strings.Clone(example))
	default:
		e.more = true
	}
}

// Remarks returns one note for each source and reason, in the order of their first values.
func (t *Tally) Remarks() []string {
	notes := make([]string, len(t.entries))
	for i, e := range t.entries {
		notes[i] = fmt.Sprintf("ignored %s in %s, because %s", words.CountNoun(e.values, "value"), e.source, e.reason.Because)
		if list := strings.Join(e.examples, ", "); e.more {
			notes[i] += fmt.Sprintf(" (%.600s and others)", list)
		} else if list != "" {
			notes[i] += fmt.Sprintf(" (%.600s)", list)
		}
		if e.reason.Advice != "" {
			notes[i] += ": " + e.reason.Advice
		}
	}
	return notes
}
