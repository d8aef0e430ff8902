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

// HistoryQuery chooses what a History tells. The zero value asks for all metrics by days in UTC.
type HistoryQuery struct {
	TimeZone string   // whose days these are: a name such as Europe/Berlin; "": UTC
	Metrics  []string // keys; nil: all
	Settings Settings // Run, Tolerance, AfterStop, Conflicting and AsOf: the others are for reports alone
}

const metricParam = "metric"

// ParseHistoryQuery reads the query of a request for a History. It returns an
// *experiment.InvalidError. Whether there are such metrics, who makes a History judges.
func ParseHistoryQuery(q url.Values) (HistoryQuery, error) {
	for _, name := range []string{propertyParam, daysParam, afreshParam} {
		if q.Get(name) != "" {
			return HistoryQuery{}, &experiment.InvalidError{Field: name, Reason: "is for the report alone, not for its history"}
		}
	}
	settings, err := ParseSettings(q)
	return HistoryQuery{TimeZone: q.Get(timeZoneParam), Metrics: q[metricParam], Settings: settings}, err
}

// Query is what ParseHistoryQuery reads as h.
func (h HistoryQuery) Query() url.Values {
	h.Settings.By, h.Settings.Days, h.Settings.Afresh = "", 0, false
	q := h.Settings.Query()
	if h.TimeZone != "" {
		q.Set(timeZoneParam, h.TimeZone)
	}
	if len(h.Metrics) > 0 {
		q[metricParam] = h.Metrics
	}
	return q
}

// History is how the results of a run came about: what its report would have said at the end of
// each day, of which the last one is today or that of the stop. An order counts from the day on
// which it was placed, with what it comes to in the end.
type History struct {
	Experiment   string     `json:"experiment"`
	Run          int        `json:"run"`
	StartedAt    time.Time  `json:"started_at"`           // the run
	StoppedAt    *time.Time `json:"stopped_at,omitempty"` // the run; nil while it goes on
	GeneratedAt  time.Time  `json:"generated_at"`
	AsOf         *time.Time `json:"as_of,omitempty"` // only what had been received by then counts
	TimeZone     string     `json:"tz"`
	EveryDays    int        `json:"every_days"`               // of a long run only each 7th or 28th day is told
	Alpha        float64    `json:"alpha"`                    // error probability of the intervals
	FixedHorizon bool       `json:"fixed_horizon"`            // the intervals hold once, when the run is over
	PlannedUnits int64      `json:"planned_units,omitempty"`  // goals are compared at the planned looks only, in the report
	SplitBroke   string     `json:"split_broke_on,omitempty"` // the first day at whose end the split was none that the weights allow

	Days    []HistoryDay    `json:"days"`
	Metrics []MetricHistory `json:"metrics"` // goals first, then guardrails; one for each currency
}

// HistoryDay is who had come by the end of a day.
type HistoryDay struct {
	Date       string         `json:"date"`
	Treatments []HistoryUnits `json:"treatments"`
	Split      figure.Number  `json:"p_split"` // as p_watched of a report
	Mismatch   bool           `json:"mismatch"`
}

// HistoryUnits counts the exposed units of a treatment.
type HistoryUnits struct {
	Treatment string `json:"treatment"`
	New       int64  `json:"new"` // since the day before that is told
	Exposed   int64  `json:"exposed"`
}

// MetricHistory is a metric in one currency.
type MetricHistory struct {
	Metric        string                `json:"metric"`
	Kind          experiment.MetricKind `json:"kind"`
	LowerIsBetter bool                  `json:"lower_is_better"`
	Currency      string                `json:"currency,omitempty"` // values are in its minor units
	Problem       string                `json:"problem,omitempty"`  // why there are no days, or why they say nothing
	Days          []MetricDay           `json:"days"`
}

// MetricDay is what a metric had come to by the end of a day.
type MetricDay struct {
	Date    string          `json:"date"`
	Results []HistoryResult `json:"results"`
}

// HistoryResult is a metric of one treatment. What compares it with the control is what counts by
// the method of the experiment.
type HistoryResult struct {
	Treatment  string         `json:"treatment"`
	Units      int64          `json:"units"`
	Value      figure.Number  `json:"value"`
	Difference *figure.Effect `json:"difference,omitempty"` // absent for the control
	Lift       *figure.Effect `json:"lift,omitempty"`
	P          figure.Number  `json:"p"`
}

// WriteCSV prints the table of h, with amounts in minor units.
func (h History) WriteCSV(w io.Writer) error {
	return writeCSV(w, h.table(func(string) int { return 0 }))
}

// WriteSheet is WriteCSV with amounts as people write them, such as 19.99.
func (h History) WriteSheet(w io.Writer) error {
	return writeCSV(w, h.table(func(currency string) int {
		if currency == "" {
			return 0
		}
		return words.CurrencyDigits(currency)
	}))
}

// table has a line for each day, treatment and metric. The first metric's also has the units, so
// that the sum of a column counts nobody twice. Amounts get so many decimal places.
func (h History) table(places func(currency string) int) [][]string {
	rows := [][]string{{
		"date", "treatment", "new", "exposed", "split_broken", "metric", "currency", "units", "value",
		"difference", "difference_low", "difference_high", "lift", "lift_low", "lift_high", "p",
	}}
	for i, day := range h.Days {
		for j, t := range day.Treatments {
			units := []string{strconv.FormatInt(t.New, 10), strconv.FormatInt(t.Exposed, 10), strconv.FormatBool(day.Mismatch)}
			for _, m := range h.Metrics {
				if len(m.Days) == 0 {
					continue
				}
				r, per := m.Days[i].Results[j], math.Pow10(places(m.Currency))
				row := append([]string{day.Date, t.Treatment}, units...)
				row = append(row, m.Metric, m.Currency, strconv.FormatInt(r.Units, 10), cell(r.Value, per))
				if r.Difference != nil {
					row = append(append(append(row, effectCells(*r.Difference, per)...), effectCells(*r.Lift, 1)...), cell(r.P, 1))
				} else {
					row = append(row, make([]string, 7)...)
				}
				rows, units = append(rows, row), make([]string, len(units))
			}
			if units[0] != "" { // no metric has any days
				rows = append(rows, append(append([]string{day.Date, t.Treatment}, units...), make([]string, 11)...))
			}
		}
	}
	return rows
}

func cell(n figure.Number, per float64) string {
	if !n.Defined {
		return ""
	}
	return strconv.FormatFloat(n.Value/per, 'g', -1, 64)
}

func effectCells(e figure.Effect, per float64) []string {
	i := e.Interval
	return []string{cell(e.Estimate, per), cell(figure.Number{Value: i.Low, Defined: i.Defined}, per), cell(figure.Number{Value: i.High, Defined: i.Defined}, per)}
}
