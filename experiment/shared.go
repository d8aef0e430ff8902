package experiment

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxDefaults leaves every new experiment room for metrics of its own.
const maxDefaults = maxMetrics / 2

// SharedMetric is a metric that is defined once for all experiments. Those that use it hold a
// copy, so that a change here never alters a result that people have seen.
type SharedMetric struct {
	Metric

	Description string `json:"description,omitempty"`
	Default     bool   `json:"default,omitempty"` // every new experiment begins with it, in the role that it has here

	Version   int64     `json:"version,omitempty"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`
}

// UsualMetrics are those of an experiment that names none.
func UsualMetrics() []Metric {
	return []Metric{
		{Key: "conversion", Kind: MetricConversion, Event: EventPurchase},
		{Key: "sales_per_unit", Kind: MetricSales, Event: EventPurchase},
	}
}

// Validate returns an *InvalidError for the first part that can never be accepted.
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

// CheckDefaults returns an *InvalidError if s would be one default too many beside the others.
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

// Taken returns s as an experiment holds it.
func (s SharedMetric) Taken() Metric {
	m := s.Metric
	m.Shared, m.SharedVersion = true, s.Version
	return m
}

// Newer returns what the shared metric of m has become, if it measures something else by now.
func (m Metric) Newer(all []SharedMetric) (SharedMetric, bool) {
	s, ok := sharedOf(all, m.Key)
	return s, ok && m.Shared && !m.Measures(s.Metric)
}

func sharedOf(all []SharedMetric, key string) (SharedMetric, bool) {
	i := slices.IndexFunc(all, func(s SharedMetric) bool { return s.Key == key })
	if i < 0 {
		return SharedMetric{}, false
	}
	return all[i], true
}

// isReference reports whether m only names a shared metric, which has yet to be filled in.
func (m Metric) isReference() bool { return m.Shared && m.Kind == "" }

// WithDefaults returns d with the metrics that every new experiment begins with. One of its own
// with the same key stays. If it has none at all, it does not lose the usual goals by them.
func (d Definition) WithDefaults(all []SharedMetric) Definition {
	var defaults []Metric
	for _, s := range all {
		if s.Default && metricOf(d.Metrics, s.Key) == nil {
			defaults = append(defaults, s.Taken())
		}
	}
	if len(defaults) == 0 {
		return d
	}
	if len(d.Metrics) == 0 && !slices.ContainsFunc(defaults, Metric.IsGoal) {
		d.Metrics = slices.DeleteFunc(UsualMetrics(), func(m Metric) bool { return metricOf(defaults, m.Key) != nil })
	}
	d.Metrics = slices.Concat(d.Metrics, defaults)
	return d
}

// WithShared returns d with its shared metrics filled in, or an *InvalidError. They are the newest,
// unless was, the version before, has run: that keeps what it has, but where d names the newest
// version. A new experiment has no was.
func (d Definition) WithShared(all []SharedMetric, was *Experiment) (Definition, error) {
	d.Metrics = slices.Clone(d.Metrics)
	for i, m := range d.Metrics {
		if !m.Shared {
			d.Metrics[i].SharedVersion = 0
			continue
		}
		var err error
		if d.Metrics[i], err = m.filledIn(fmt.Sprintf("metrics[%d]", i), all, was); err != nil {
			return d, err
		}
	}
	return d, nil
}

func (m Metric) filledIn(field string, all []SharedMetric, was *Experiment) (Metric, error) {
	var known []Metric // what m may stand for; the first one counts
	if s, ok := sharedOf(all, m.Key); ok {
		known = append(known, s.Taken())
	}
	if was != nil {
		if had := metricOf(was.Metrics, m.Key); had != nil && had.Shared {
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
	// Of another version nothing is known here, and nothing is lost with it.
	other := m.SharedVersion != 0 && !slices.ContainsFunc(known, func(o Metric) bool { return o.SharedVersion == m.SharedVersion })
	if !other && !unchanged(Metric{Key: m.Key}) && !slices.ContainsFunc(known, unchanged) {
		return m, invalid(field+".shared", "%s differs from the shared metric: change that one, or leave this out to make it the experiment's own", m.Key)
	}
	return known[0].WithRole(m), nil
}

// WithNewest returns d as a run begins with it: each shared metric is what it is now.
func (d Definition) WithNewest(all []SharedMetric) Definition {
	d.Metrics = slices.Clone(d.Metrics)
	for i, m := range d.Metrics {
		if s, ok := sharedOf(all, m.Key); ok && m.Shared {
			d.Metrics[i] = s.Taken().WithRole(m)
		}
	}
	return d
}

// StoredAs returns what d has become if stored was made of it: with the shared metrics of that
// one and, if it was new, with those that it may have begun with.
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

func metricOf(all []Metric, key string) *Metric {
	i := slices.IndexFunc(all, func(m Metric) bool { return m.Key == key })
	if i < 0 {
		return nil
	}
	return &all[i]
}
