package experiment

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxName bounds a name for people, in characters: it stands in headings and legends.
const maxName = 100

func validateName(field, name string) error {
	if utf8.RuneCountInString(name) > maxName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return invalid(field, "must be one line of at most %d characters", maxName)
	}
	if name != "" && strings.TrimSpace(name) == "" {
		return invalid(field, "must not be blank: leave it out, and the key stands for it")
	}
	return nil
}

// Title is what people call the experiment: its name, or else its key.
func (d Definition) Title() string { return cmp.Or(d.Name, d.Key) }

// Title is what people call the treatment: its name, or else its key.
func (t Treatment) Title() string { return cmp.Or(t.Name, t.Key) }

// Title is what people call the metric: its name, or else its key.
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
