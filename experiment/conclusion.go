package experiment

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// maxConclusion is the maximum length of a conclusion, in characters.
const maxConclusion = 5000

// Conclusion is a written summary of what a team learned from one run, and what the team decided. It is not part of the
// definition, so writing it creates no version and is possible in an archived experiment.
type Conclusion struct {
	Run    int       `json:"run"`
	Text   string    `json:"text"`
	Author string    `json:"author,omitempty"` // The user who last wrote the text. Absent if the node requires no tokens.
	At     time.Time `json:"at"`               // The time at which the text was last written.
}

// Validate returns an *InvalidError if the text is blank or too long, or is not plain text.
func (c Conclusion) Validate() error {
	if strings.TrimSpace(c.Text) == "" {
		return invalid("text", "must not be empty: to remove a conclusion, delete it")
	}
	return validateProse("text", c.Text, maxConclusion)
}

// CheckRunEnded returns an *InvalidError unless e has a run with the given number, and that run has ended.
func (e *Experiment) CheckRunEnded(run int) error {
	switch {
	case e.Run == nil:
		return invalid("run", "experiment %s has never run, so it has no results to conclude from: add a note instead", e.Key)
	case run < 1 || run > e.Run.No:
		return invalid("run", "must be from 1 to %d, the latest run of experiment %s", e.Run.No, e.Key)
	case run == e.Run.No && e.State != StateStopped && e.State != StateArchived:
		return invalid("run", "run %d of experiment %s has not ended: stop the experiment before you write its conclusion", run, e.Key)
	}
	return nil
}

// validateProse checks a text that may have several lines. limit is its maximum length in characters.
func validateProse(field, text string, limit int) error {
	if n := utf8.RuneCountInString(text); n > limit {
		return invalid(field, "has %d characters: shorten it to at most %d", n, limit)
	}
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune("\n\r\t", r) }) {
		return invalid(field, "must be plain text: remove all control characters except line breaks and tabs")
	}
	return nil
}
