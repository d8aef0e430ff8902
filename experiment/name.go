package experiment

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxName is the maximum length of a display name in characters. Names appear in headings and legends.
const maxName = 100

func validateName(field, name string) error {
	if utf8.RuneCountInString(name) > maxName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return invalid(field, "must be one line of at most %d characters", maxName)
	}
	if name != "" && strings.TrimSpace(name) == "" {
		return invalid(field, "must not be blank: omit the name to use the key instead")
	}
	return nil
}

// Title returns the experiment's display name, or else its key.
func (d Definition) Title() string { return cmp.Or(d.Name, d.Key) }

// Title returns the treatment's display name, or else its key.
func (t Treatment) Title() string { return cmp.Or(t.Name, t.Key) }

// Title returns the metric's display name, or else its key.
func (m Metric) Title() string { return cmp.Or(m.Name, m.Key) }

// TreatmentTitle returns the Title of the treatment with a key, or the key if there is none.
func (d Definition) TreatmentTitle(key string) string {
	for _, t := range d.Treatments {
		if t.Key == key {
			return t.Title()
		}
	}
	return key
}

// MetricTitle returns the Title of the metric with a key, or the key if there is none.
func (d Definition) MetricTitle(key string) string {
	for _, m := range d.Metrics {
		if m.Key == key {
			return m.Title()
		}
	}
	return key
}
