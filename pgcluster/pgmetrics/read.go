package pgmetrics

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/prometheus/client_golang/prometheus"
)

// settingsGroup is the name of the only query group that returns one metric per row instead of one per column.
const settingsGroup = "settings"

// sample is one value of one series.
type sample struct {
	name   string
	kind   prometheus.ValueType
	labels prometheus.Labels
	value  float64
}

// read runs the query of p and returns its metrics. server is the value of the label "server", for groups that have it.
func (p queryGroup) read(ctx context.Context, c *pgx.Conn, server string) ([]prometheus.Metric, error) {
	rows, _ := c.Query(ctx, p.sql, pgx.QueryResultFormats{pgx.TextFormatCode}) // CollectRows returns the error
	counter := regexp.MustCompile(strings.TrimSuffix(`_total$|`+p.counters, "|"))
	byRow, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) ([]sample, error) { return p.parseRow(row, counter) })
	if err != nil {
		return nil, err
	}
	// Merge duplicate series, which would fail the whole scrape. Two walsenders can have identical labels.
	var samples []sample
	indexByKey := map[string]int{}
	for _, row := range byRow {
		for _, s := range row {
			if p.name == settingsGroup {
				s = settingSample(p.prefix, s)
			}
			key := fmt.Sprintf("%s%q", s.name, s.labels)
			if i, duplicate := indexByKey[key]; duplicate {
				samples[i].value = max(samples[i].value, s.value)
				continue
			}
			indexByKey[key], samples = len(samples), append(samples, s)
		}
	}
	var fixed prometheus.Labels
	if p.server {
		fixed = prometheus.Labels{"server": server}
	}
	return toMetrics(samples, fixed)
}

// parseRow returns a sample for each numeric or boolean column of row, labeled with the text columns. Columns whose name
// matches counter become counters, and the other columns become gauges.
func (p queryGroup) parseRow(row pgx.CollectableRow, counter *regexp.Regexp) ([]sample, error) {
	var samples []sample
	labels := prometheus.Labels{}
	for i, text := range row.RawValues() {
		column := row.FieldDescriptions()[i]
		s := sample{name: p.prefix + column.Name, kind: prometheus.GaugeValue, labels: labels}
		switch {
		case column.DataTypeOID == pgtype.TextOID, column.DataTypeOID == pgtype.NameOID:
			labels[column.Name] = strings.ToValidUTF8(string(text), "\uFFFD") // names use the encoding of the client that chose them
			continue
		case text == nil:
			continue
		case string(text) == "t":
			s.value = 1
		case string(text) != "f":
			var err error
			if s.value, err = strconv.ParseFloat(string(text), 64); err != nil {
				return nil, fmt.Errorf("column %s: %w", column.Name, err)
			}
		}
		if counter.MatchString(column.Name) {
			s.kind = prometheus.CounterValue
		}
		samples = append(samples, s)
	}
	return samples, nil
}

var invalidNameChars = regexp.MustCompile(`\W`)

// settingSample converts a row of pg_settings to a sample that is named after the setting and scaled to seconds or
// bytes. The special value -1 is not scaled.
func settingSample(prefix string, row sample) sample {
	s := sample{name: prefix + invalidNameChars.ReplaceAllString(row.labels["name"], "_"), kind: prometheus.GaugeValue, value: row.value}
	unit := strings.TrimLeft(row.labels["unit"], "0123456789")
	multiplier, _ := strconv.ParseFloat(strings.TrimSuffix(row.labels["unit"], unit), 64) // the multiplier in a unit such as 8kB; most units have none
	scaled := row.value * max(1, multiplier)
	if ms, ok := map[string]float64{"ms": 1, "s": 1e3, "min": 60e3, "h": 3600e3, "d": 86400e3}[unit]; ok {
		s.name, scaled = s.name+"_seconds", scaled*ms/1e3
	} else if bytes, ok := map[string]float64{"B": 1, "kB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}[unit]; ok {
		s.name, scaled = s.name+"_bytes", scaled*bytes
	}
	if row.value != -1 {
		s.value = scaled
	}
	return s
}

// toMetrics converts samples to Prometheus metrics, and adds the labels in fixed to each metric.
func toMetrics(samples []sample, fixed prometheus.Labels) ([]prometheus.Metric, error) {
	out := make([]prometheus.Metric, len(samples))
	for i, s := range samples {
		var names, values []string
		for name, value := range s.labels {
			names, values = append(names, name), append(values, value)
		}
		var err error
		if out[i], err = prometheus.NewConstMetric(prometheus.NewDesc(s.name, "Read from PostgreSQL.", names, fixed), s.kind, s.value, values...); err != nil {
			return nil, fmt.Errorf("metric %s: %w", s.name, err)
		}
	}
	return out, nil
}
