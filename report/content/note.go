package content

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment"
)

// Note is a comment on an experiment, for example about an outage.
type Note struct {
	ID       string    `json:"id,omitempty" jsonschema:"readOnly=true"` // The author chooses the ID in the path, which makes retries safe.
	Text     string    `json:"text" jsonschema:"maxLength=2000"`
	FirstDay string    `json:"first_day,omitempty" jsonschema:"format=date"` // The first day that the note refers to.
	LastDay  string    `json:"last_day,omitempty" jsonschema:"format=date"`  // Absent if the note refers to one day.
	Author   string    `json:"author,omitempty" jsonschema:"readOnly=true"`
	At       time.Time `json:"at,omitzero" jsonschema:"readOnly=true"`
}

// Notes lists the notes of an experiment.
type Notes struct {
	Notes []Note `json:"notes"` // The newest note comes first.
}

// Validate returns an *experiment.InvalidError if the note is invalid.
func (n Note) Validate() error {
	const maxTextLength, maxIDLength = 2000, 64
	invalid := func(field, reason string) error { return &experiment.InvalidError{Field: field, Reason: reason} }
	switch {
	case n.ID == "" || len(n.ID) > maxIDLength || strings.Trim(strings.ToLower(n.ID), "abcdefghijklmnopqrstuvwxyz0123456789_-") != "":
		return invalid("id", "must have 1 to 64 characters from a-z, A-Z, 0-9, _ and -")
	case strings.TrimSpace(n.Text) == "":
		return invalid("text", "must not be empty: enter the text of the note")
	case utf8.RuneCountInString(n.Text) > maxTextLength || !utf8.ValidString(n.Text) || strings.ContainsRune(n.Text, 0):
		return invalid("text", "must be valid text of at most 2,000 characters")
	case n.FirstDay != "" && !isDay(n.FirstDay):
		return invalid("first_day", "must be a date such as 2026-01-31")
	case n.LastDay != "" && !isDay(n.LastDay):
		return invalid("last_day", "must be a date such as 2026-01-31")
	case n.LastDay != "" && n.FirstDay == "":
		return invalid("first_day", "is required if the note has a last day")
	case n.LastDay != "" && n.LastDay < n.FirstDay:
		return invalid("last_day", "must not be before the first day")
	}
	return nil
}

func isDay(text string) bool {
	day, err := time.Parse(time.DateOnly, text)
	return err == nil && day.Year() > 0
}
