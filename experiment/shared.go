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

// UsualMetrics returns the built-in metrics of an experiment that defines no metrics.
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
		return invalid("description", "must be at most %d bytes long and must not contain the NUL character", maxDescription)
	case s.Shared || s.SharedVersion != 0:
		return invalid("shared", "is only allowed in an experiment's metrics: remove shared and shared_version from the shared metric")
	case !s.Default && !s.IsGoal():
		return invalid("default", "must be true if guardrail or observed is set: for other shared metrics, each experiment chooses the role")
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
		return invalid("default", "the limit of %d default metrics is already reached", maxDefaults)
	}
	return nil
}

// Taken returns the copy of s that an experiment stores.
func (s SharedMetric) Taken() Metric {
	m := s.Metric
	m.Shared, m.SharedVersion = true, s.Version
	return m
}

// Newer returns the current version of the shared metric that has the key of m, or the zero value. The boolean result is true
// only if m is a copy of that shared metric and the current version measures something different.
func (m Metric) Newer(shared []SharedMetric) (SharedMetric, bool) {
	s, ok := findShared(shared, m.Key)
	return s, ok && m.Shared && !m.Measures(s.Metric)
}

func findShared(shared []SharedMetric, key string) (SharedMetric, bool) {
	i := slices.IndexFunc(shared, func(s SharedMetric) bool { return s.Key == key })
	if i < 0 {
		return SharedMetric{}, false
	}
	return shared[i], true
}

// isReference reports whether m is an unresolved reference to a shared metric.
func (m Metric) isReference() bool { return m.Shared && m.Kind == "" }

// WithDefaults returns d with the default metrics added, except where d has its own metric with the same key. If d has
// no metrics and no default is a goal, the goals of UsualMetrics are added too.
func (d Definition) WithDefaults(shared []SharedMetric) Definition {
	var defaults []Metric
	for _, s := range shared {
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

// WithShared returns d with its references to shared metrics resolved, or an *InvalidError. previous is the previous
// version, or nil for a new experiment. References resolve to the newest shared version. If previous has run, each metric
// keeps its copy from previous instead, unless its SharedVersion in d asks for the newest shared version.
func (d Definition) WithShared(shared []SharedMetric, previous *Experiment) (Definition, error) {
	d.Metrics = slices.Clone(d.Metrics)
	for i, m := range d.Metrics {
		if !m.Shared {
			d.Metrics[i].SharedVersion = 0
			continue
		}
		var err error
		if d.Metrics[i], err = m.resolveShared(fmt.Sprintf("metrics[%d]", i), shared, previous); err != nil {
			return d, err
		}
	}
	return d, nil
}

// resolveShared returns the copy of a shared metric that replaces m, with the role of m. It returns an *InvalidError if no
// such metric exists, or if m contains edits that the copy would discard.
func (m Metric) resolveShared(field string, shared []SharedMetric, previous *Experiment) (Metric, error) {
	var candidates []Metric // The first candidate is used.
	if s, ok := findShared(shared, m.Key); ok {
		candidates = append(candidates, s.Taken())
	}
	if previous != nil {
		if stored := findMetric(previous.Metrics, m.Key); stored != nil && stored.Shared {
			candidates = append(candidates, *stored)
			if previous.Run != nil && m.SharedVersion != candidates[0].SharedVersion {
				slices.Reverse(candidates)
			}
		}
	}
	if len(candidates) == 0 {
		return m, invalid(field+".shared", "shared metric %q does not exist: define the shared metric first, or remove the field shared", m.Key)
	}
	unchanged := func(o Metric) bool { return m.Measures(o) && (m.Name == "" || m.Name == o.Name) }
	// A copy of an unknown version cannot be compared, and replacing it loses nothing.
	unknownVersion := m.SharedVersion != 0 && !slices.ContainsFunc(candidates, func(o Metric) bool { return o.SharedVersion == m.SharedVersion })
	if !unknownVersion && !unchanged(Metric{Key: m.Key}) && !slices.ContainsFunc(candidates, unchanged) {
		return m, invalid(field+".shared", "metric %s differs from the shared metric: "+
			"change the shared metric, or remove the field shared to define the metric for this experiment only", m.Key)
	}
	return candidates[0].WithRole(m), nil
}

// WithNewest returns d with each shared metric updated to its current version, as at the start of a run.
func (d Definition) WithNewest(shared []SharedMetric) Definition {
	d.Metrics = slices.Clone(d.Metrics)
	for i, m := range d.Metrics {
		if s, ok := findShared(shared, m.Key); ok && m.Shared {
			d.Metrics[i] = s.Taken().WithRole(m)
		}
	}
	return d
}

// StoredAs returns d as it would have been stored, for comparison with the definition stored. It resolves references to shared
// metrics from the copies in stored. isNew is true if d creates the experiment: creation adds the default metrics, so StoredAs
// then also adds the shared metrics of stored that d lacks. If a shared metric cannot be resolved, StoredAs returns d unchanged.
func (d Definition) StoredAs(stored Definition, isNew bool) Definition {
	var shared []SharedMetric
	for _, m := range stored.Metrics {
		if m.Shared {
			shared = append(shared, SharedMetric{Metric: m, Version: m.SharedVersion, Default: isNew})
		}
	}
	filled, err := d.WithDefaults(shared).WithShared(shared, nil)
	if err != nil {
		return d
	}
	return filled
}

func findMetric(metrics []Metric, key string) *Metric {
	i := slices.IndexFunc(metrics, func(m Metric) bool { return m.Key == key })
	if i < 0 {
		return nil
	}
	return &metrics[i]
}
