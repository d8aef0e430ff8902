package content

import (
	"io"
	"math"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// HistoryQuery selects the content of a History. The zero value requests all metrics, by days in UTC.
type HistoryQuery struct {
	TimeZone string   // time zone of the days, such as Europe/Berlin; "" means UTC
	Metrics  []string // metric keys; nil means all
	Settings Settings // the report's settings; the breakdown, daily results and outlook do not apply
}

const metricParam = "metric"

// ParseHistoryQuery parses the URL query of a History request. Errors are of type *experiment.InvalidError. It does not
// check that the metrics exist.
func ParseHistoryQuery(q url.Values) (HistoryQuery, error) {
	for _, name := range []string{propertyParam, daysParam, fromParam, toParam} {
		if q.Get(name) != "" {
			return HistoryQuery{}, &experiment.InvalidError{Field: name, Reason: "is supported only by the report, not by the daily history: remove the parameter"}
		}
	}
	settings, err := ParseSettings(q)
	return HistoryQuery{TimeZone: q.Get(timeZoneParam), Metrics: q[metricParam], Settings: settings}, err
}

// Query encodes h as a URL query. It is the inverse of ParseHistoryQuery.
func (h HistoryQuery) Query() url.Values {
	h.Settings.By, h.Settings.Days, h.Settings.Baseline = "", 0, ""
	q := h.Settings.Query()
	if h.TimeZone != "" {
		q.Set(timeZoneParam, h.TimeZone)
	}
	if len(h.Metrics) > 0 {
		q[metricParam] = h.Metrics
	}
	return q
}

// History holds the cumulative results of a run at the end of each day, up to today or the stop. An order counts from
// the day on which it was placed, with its final amount.
//
//openapi:name ReportHistory
type History struct {
	Experiment   string     `json:"experiment"`
	Run          int        `json:"run"`
	StartedAt    time.Time  `json:"started_at"`           // When the run started.
	StoppedAt    *time.Time `json:"stopped_at,omitempty"` // When the run stopped. Absent while it is running.
	GeneratedAt  time.Time  `json:"generated_at"`
	AsOf         *time.Time `json:"as_of,omitempty"` // Only data that was received by this time is included.
	TimeZone     string     `json:"tz"`
	EveryDays    int        `json:"every_days"`                                        // The days between entries: 1, or 7 or 28 for a long run.
	Alpha        float64    `json:"alpha"`                                             // The significance level of the confidence intervals.
	FixedHorizon bool       `json:"fixed_horizon"`                                     // The intervals are valid only once, at the end of the run.
	PlannedUnits int64      `json:"planned_units,omitempty"`                           // If set, goals are compared only at the planned interim analyses.
	SplitBroke   string     `json:"split_broke_on,omitempty" jsonschema:"format=date"` // The first day that ended with a sample ratio mismatch.

	// The time of the latest import, exclusion or erasure that affects this stored result and is not yet included. Absent if there is none.
	NewerDataAt time.Time `json:"newer_data_at,omitzero"`

	Warnings []string `json:"warnings,omitempty"` // The warnings and the biasing edits of the report on the same data.

	Days    []HistoryDay    `json:"days"`
	Metrics []MetricHistory `json:"metrics"` // Goals first, then guardrails, with one entry for each currency.

	Analyses []AnalysisSummary `json:"analyses,omitempty"` // The analyses of a group sequential test, for the requested goals or else the first goal.
}

// HistoryDay counts the units that were exposed by the end of a day.
//
//openapi:name ReportHistoryDay
type HistoryDay struct {
	Date       string         `json:"date" jsonschema:"format=date"`
	Treatments []HistoryUnits `json:"treatments"`
	Split      figure.Number  `json:"p_split"`  // The always-valid p-value of the sample ratio mismatch check.
	Mismatch   bool           `json:"mismatch"` // The day ended with a sample ratio mismatch (SRM).
}

// HistoryUnits counts the exposed units of a treatment.
//
//openapi:name ReportHistoryUnits
type HistoryUnits struct {
	Treatment string `json:"treatment"`
	New       int64  `json:"new"` // Units exposed since the previous listed day.
	Exposed   int64  `json:"exposed"`
}

// MetricHistory is the history of a metric in one currency.
//
//openapi:name ReportHistoryMetric
type MetricHistory struct {
	Metric        string                `json:"metric"`
	Kind          experiment.MetricKind `json:"kind"`
	LowerIsBetter bool                  `json:"lower_is_better"`
	Currency      string                `json:"currency,omitempty"` // Values are in the minor units of this currency.
	Problem       string                `json:"problem,omitempty"`  // Why the days are missing or meaningless.
	Days          []MetricDay           `json:"days"`
}

// MetricDay holds the cumulative results of a metric at the end of a day.
//
//openapi:name ReportHistoryMetricDay
type MetricDay struct {
	Date    string          `json:"date" jsonschema:"format=date"`
	Results []HistoryResult `json:"results"`
}

// HistoryResult is the value of a metric for one treatment, compared with the control by the experiment's method.
//
//openapi:name ReportHistoryResult
type HistoryResult struct {
	Treatment  string         `json:"treatment"`
	Units      int64          `json:"units"`
	Value      figure.Number  `json:"value"`
	Difference *figure.Effect `json:"difference,omitempty"` // Absent for the control.
	Lift       *figure.Effect `json:"lift,omitempty"`
	P          figure.Number  `json:"p"`
}

// WriteCSV writes h as CSV, with amounts in minor units.
func (h History) WriteCSV(w io.Writer) error {
	return writeCSV(w, h.table(func(string) int { return 0 }))
}

// WriteSheet is like WriteCSV, but writes amounts in major units, such as 19.99.
func (h History) WriteSheet(w io.Writer) error {
	return writeCSV(w, h.table(func(currency string) int {
		if currency == "" {
			return 0
		}
		return words.CurrencyDigits(currency)
	}))
}

// table returns a row for each day, treatment and metric. Only the first metric's row has the counts of new and exposed
// units, so that summing a column counts no unit twice. places returns the number of decimal places for amounts in a
// currency.
func (h History) table(places func(currency string) int) [][]string {
	rows := [][]string{{
		"date", "treatment", "new", "exposed", "split_broken", "metric", "currency", "units", "value",
		"difference", "difference_low", "difference_high", "lift", "lift_low", "lift_high", "p",
	}}
	for i, day := range h.Days {
		for j, t := range day.Treatments {
			units := []string{strconv.FormatInt(t.New, 10), strconv.FormatInt(t.Exposed, 10), strconv.FormatBool(day.Mismatch)}
			for _, m := range h.Metrics {
				if len(m.Days) == 0 || m.Problem != "" {
					continue
				}
				r, divisor := m.Days[i].Results[j], math.Pow10(places(m.Currency))
				row := append([]string{day.Date, t.Treatment}, units...)
				row = append(row, m.Metric, m.Currency, strconv.FormatInt(r.Units, 10), csvCell(r.Value, divisor))
				if r.Difference != nil {
					row = append(append(append(row, csvEffectCells(*r.Difference, divisor)...), csvEffectCells(*r.Lift, 1)...), csvCell(r.P, 1))
				} else {
					row = append(row, make([]string, 7)...)
				}
				rows, units = append(rows, row), make([]string, len(units))
			}
			if units[0] != "" { // no metric has a result
				rows = append(rows, append(append([]string{day.Date, t.Treatment}, units...), make([]string, 11)...))
			}
		}
	}
	return rows
}

// csvCell formats n divided by divisor, or returns "" if n is undefined.
func csvCell(n figure.Number, divisor float64) string {
	if !n.Defined {
		return ""
	}
	return strconv.FormatFloat(n.Value/divisor, 'g', -1, 64)
}

func csvEffectCells(e figure.Effect, divisor float64) []string {
	i := e.Interval
	return []string{csvCell(e.Estimate, divisor), csvCell(figure.Number{Value: i.Low, Defined: i.Defined}, divisor), csvCell(figure.Number{Value: i.High, Defined: i.Defined}, divisor)}
}
