package experiment

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxDefaults limits the default metrics, so that a new experiment can still add its own.
const maxDefaults = maxMetrics / 2

// SharedMetric is a metric that is defined once for all experiments. Each experiment holds a copy, so a change never
// alters an existing result. The fields shared and shared_version must be absent.
//
//openapi:closed
type SharedMetric struct {
	Metric

	Description string `json:"description,omitempty" jsonschema:"maxLength=4096"`
	Default     bool   `json:"default,omitempty"` // Every new experiment starts with this metric, in the role that is set here.

	Version   int64     `json:"version,omitempty"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`
}

// UsualMetrics returns the metrics of an experiment that defines none.
func UsualMetrics() []Metric {
	return []Metric{
		{Key: "conversion", Kind: MetricConversion, Event: EventPurchase},
		{Key: "sales_per_unit", Kind: MetricSales, Event: EventPurchase},
	}
}

// Validate returns an *InvalidError for the first invalid field.
func (s SharedMetric) Validate() error {
	if reason := checkKey(s.Key); reason != "" {
		return invalid("key", "%s", reason)
	}
	switch {
	case len(s.Description) > maxDescription || strings.ContainsRune(s.Description, 0):
		return invalid("description", "must be a text of at most %d bytes", maxDescription)
	case s.Shared || s.SharedVersion != 0:
		return invalid("shared", "is for the metrics of an experiment: leave it out here")
	case !s.Default && !s.IsGoal():
		return invalid("default", "must be true where a role is given: otherwise each experiment says what the metric counts as")
	}
	err := s.validate("")
	if e, ok := errors.AsType[*InvalidError](err); ok {
		return invalid(strings.TrimPrefix(e.Field, "."), "%s", e.Reason)
	}
	return err
}

// CheckDefaults returns an *InvalidError if s would exceed the maximum number of default metrics.
func (s SharedMetric) CheckDefaults(others []SharedMetric) error {
	n := 0
	for _, o := range others {
		if o.Default && o.Key != s.Key {
			n++
		}
	}
	if s.Default && n >= maxDefaults {
		return invalid("default", "new experiments begin with %d metrics already, which is the most", maxDefaults)
	}
	return nil
}

// Taken returns the copy of s that an experiment stores.
func (s SharedMetric) Taken() Metric {
	m := s.Metric
	m.Shared, m.SharedVersion = true, s.Version
	return m
}

// Newer returns the current version of the shared metric that m was copied from, and reports whether that version
// measures something different.
func (m Metric) Newer(all []SharedMetric) (SharedMetric, bool) {
	s, ok := findShared(all, m.Key)
	return s, ok && m.Shared && !m.Measures(s.Metric)
}

func findShared(all []SharedMetric, key string) (SharedMetric, bool) {
	i := slices.IndexFunc(all, func(s SharedMetric) bool { return s.Key == key })
	if i < 0 {
		return SharedMetric{}, false
	}
	return all[i], true
}

// isReference reports whether m is an unresolved reference to a shared metric.
func (m Metric) isReference() bool { return m.Shared && m.Kind == "" }

// WithDefaults returns d with the default metrics added, except where d has its own metric with the same key. If d has
// no metrics and no default is a goal, the goals of UsualMetrics are added too.
func (d Definition) WithDefaults(all []SharedMetric) Definition {
	var defaults []Metric
	for _, s := range all {
		if s.Default && findMetric(d.Metrics, s.Key) == nil {
			defaults = append(defaults, s.Taken())
		}
	}
	if len(defaults) == 0 {
		return d
	}
	if len(d.Metrics) == 0 && !slices.ContainsFunc(defaults, Metric.IsGoal) {
		d.Metrics = slices.DeleteFunc(UsualMetrics(), func(m Metric) bool { return findMetric(defaults, m.Key) != nil })
	}
	d.Metrics = slices.Concat(d.Metrics, defaults)
	return d
}

// WithShared returns d with its references to shared metrics resolved, or an *InvalidError. was is the previous
// version, or nil for a new experiment. References resolve to the newest shared version. If was has run, it keeps its
// copies, except where d names the newest version.
func (d Definition) WithShared(all []SharedMetric, was *Experiment) (Definition, error) {
	d.Metrics = slices.Clone(d.Metrics)
	for i, m := range d.Metrics {
		if !m.Shared {
			d.Metrics[i].SharedVersion = 0
			continue
		}
		var err error
		if d.Metrics[i], err = m.resolveShared(fmt.Sprintf("metrics[%d]", i), all, was); err != nil {
			return d, err
		}
	}
	return d, nil
}

func (m Metric) resolveShared(field string, all []SharedMetric, was *Experiment) (Metric, error) {
	var known []Metric // the candidates for m; the first is used
	if s, ok := findShared(all, m.Key); ok {
		known = append(known, s.Taken())
	}
	if was != nil {
		if had := findMetric(was.Metrics, m.Key); had != nil && had.Shared {
			known = append(known, *had)
			if was.Run != nil && m.SharedVersion != known[0].SharedVersion {
				slices.Reverse(known)
			}
		}
	}
	if len(known) == 0 {
		return m, invalid(field+".shared", "there is no shared metric %q: define it first, or leave this out", m.Key)
	}
	unchanged := func(o Metric) bool { return m.Measures(o) && (m.Name == "" || m.Name == o.Name) }
	// A copy of an unknown version cannot be compared, and replacing it loses nothing.
	other := m.SharedVersion != 0 && !slices.ContainsFunc(known, func(o Metric) bool { return o.SharedVersion == m.SharedVersion })
	if !other && !unchanged(Metric{Key: m.Key}) && !slices.ContainsFunc(known, unchanged) {
		return m, invalid(field+".shared", "%s differs from the shared metric: change that one, or leave this out to make it the experiment's own", m.Key)
	}
	return known[0].WithRole(m), nil
}

// WithNewest returns d with each shared metric updated to its current version, as at the start of a run.
func (d Definition) WithNewest(all []SharedMetric) Definition {
	d.Metrics = slices.Clone(d.Metrics)
	for i, m := range d.Metrics {
		if s, ok := findShared(all, m.Key); ok && m.Shared {
			d.Metrics[i] = s.Taken().WithRole(m)
		}
	}
	return d
}

// StoredAs returns d as it would have been stored, for comparison with stored. It resolves shared metrics from the
// copies in stored and, if isNew is true, adds those copies as defaults.
func (d Definition) StoredAs(stored Definition, isNew bool) Definition {
	var all []SharedMetric
	for _, m := range stored.Metrics {
		if m.Shared {
			all = append(all, SharedMetric{Metric: m, Version: m.SharedVersion, Default: isNew})
		}
	}
	filled, err := d.WithDefaults(all).WithShared(all, nil)
	if err != nil {
		return d
	}
	return filled
}

func findMetric(all []Metric, key string) *Metric {
	i := slices.IndexFunc(all, func(m Metric) bool { return m.Key == key })
	if i < 0 {
		return nil
	}
	return &all[i]
}
