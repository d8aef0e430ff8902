package content

import (
	"encoding/csv"
	"io"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/sheet"
	"github.com/xpd-platform/xpd/internal/words"
)

// Period is the granularity of a Series.
type Period string

// Periods. Weeks begin on Monday.
const (
	ByDay   Period = "day"
	ByWeek  Period = "week"
	ByMonth Period = "month"
)

// SeriesQuery selects the content of a Series. The zero value requests the last 30 days.
type SeriesQuery struct {
	By         Period   // "" means ByDay
	TimeZone   string   // time zone of the days, such as Europe/Berlin; "" means UTC
	From, To   string   // dates such as 2026-01-31, To exclusive; "" means the service's default
	Experiment string   // restricts the series to this experiment's units, by treatment; "" means all units
	Event      string   // an additional event type to count
	Settings   Settings // report settings: only AsOf and Afresh apply and, with Experiment, also Run, Tolerance, AfterStop and Conflicting
}

// Names of the query parameters.
const (
	byParam         = "by"
	timeZoneParam   = "tz"
	fromParam       = "from"
	toParam         = "to"
	experimentParam = "experiment"
	eventParam      = "event"
)

// ParseSeriesQuery parses the URL query of a Series request. Errors are of type *experiment.InvalidError. It does not
// validate the period or the dates.
func ParseSeriesQuery(q url.Values) (SeriesQuery, error) {
	out := SeriesQuery{
		By: Period(q.Get(byParam)), TimeZone: q.Get(timeZoneParam), From: q.Get(fromParam), To: q.Get(toParam),
		Experiment: q.Get(experimentParam), Event: q.Get(eventParam),
	}
	settings := url.Values{asOfParam: q[asOfParam], timeZoneParam: q[timeZoneParam], recomputeParam: q[recomputeParam]}
	for _, name := range []string{runParam, toleranceParam, afterStopParam, conflictingParam} {
		if out.Experiment == "" && q.Get(name) != "" {
			return out, &experiment.InvalidError{Field: name, Reason: "applies only to the units of an experiment: add a parameter such as experiment=button"}
		}
		settings[name] = q[name]
	}
	var err error
	out.Settings, err = ParseSettings(settings)
	return out, err
}

// Query encodes s as a URL query. It is the inverse of ParseSeriesQuery.
func (s SeriesQuery) Query() url.Values {
	s.Settings.By, s.Settings.Days, s.Settings.Baseline, s.Settings.DateRange = "", 0, "", DateRange{}
	q := s.Settings.Query()
	for name, value := range map[string]string{
		byParam: string(s.By), timeZoneParam: s.TimeZone, fromParam: s.From, toParam: s.To, experimentParam: s.Experiment, eventParam: s.Event,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q
}

// Series is a time series of sessions, units, orders and sales.
type Series struct {
	By          Period     `json:"by" jsonschema:"enum=day,enum=week,enum=month"`
	TimeZone    string     `json:"tz"`
	From        string     `json:"from" jsonschema:"format=date"` // The first day of the first period.
	To          string     `json:"to" jsonschema:"format=date"`   // The day after the last period.
	Experiment  string     `json:"experiment,omitempty"`
	Run         int        `json:"run,omitempty"` // The run of the experiment.
	Event       string     `json:"event,omitempty"`
	GeneratedAt time.Time  `json:"generated_at"`
	AsOf        *time.Time `json:"as_of,omitempty"`    // Only data that was received by this time is included.
	Problems    []string   `json:"problems,omitempty"` // Explanations of values that may be unexpected, such as 0.

	// The time of the latest import, exclusion or erasure that affects this stored result and is not yet included. Absent if there is none.
	NewerDataAt time.Time `json:"newer_data_at,omitzero"`

	// Every period in order, including empty ones. For an experiment, each period has a point per treatment.
	Points []SeriesPoint `json:"points"`
}

// SeriesPoint holds the totals of one period.
type SeriesPoint struct {
	Date      string `json:"date" jsonschema:"format=date"` // The first day of the period.
	Treatment string `json:"treatment,omitempty"`           // Set only in the series of an experiment.
	Sessions  int64  `json:"sessions"`                      // The number of events of the type session.
	Units     int64  `json:"units"`                         // The number of units with any event, including a refund or a correction that was sent as a purchase event.
	Events    *int64 `json:"events,omitempty"`              // The number of events of the requested type.
	Orders    int64  `json:"orders"`                        // Orders placed in the period, except those later cancelled or refunded in full.
	Buyers    int64  `json:"buyers"`                        // The number of units that placed those orders.

	// At least one entry. Every point lists all currencies of the series, starting with the one with most orders.
	Money []SeriesMoney `json:"money"`
}

// SeriesMoney holds the current totals of a period's orders in one currency, in minor units.
type SeriesMoney struct {
	Currency   string `json:"currency"` // Empty if the series has no sales.
	Orders     int64  `json:"orders"`
	ItemsTotal int64  `json:"items_total"`
	Discounts  int64  `json:"discounts"`
	Sales      int64  `json:"sales"` // The items total minus the discounts.
}

// WriteCSV writes s as CSV, with amounts in minor units.
func (s Series) WriteCSV(w io.Writer) error {
	return writeCSV(w, s.Table(func(minor int64, _ string) string { return strconv.FormatInt(minor, 10) }))
}

// WriteSheet is like WriteCSV, but writes amounts in major units, such as 19.99.
func (s Series) WriteSheet(w io.Writer) error { return writeCSV(w, s.Table(words.PlainAmount)) }

func writeCSV(w io.Writer, table [][]string) error {
	out := csv.NewWriter(w)
	for _, line := range table {
		_ = out.Write(sheet.EscapeFormulas(line)) // out.Error reports any failure below
	}
	out.Flush()
	return out.Error()
}

// Table returns a header row and a row for each point. Each additional currency gets its own row, in which the
// non-monetary counts are empty, so that summing a column counts nothing twice. The treatment and events columns are
// present only if they were requested. amount formats an amount that is given in minor units.
func (s Series) Table(amount func(minor int64, currency string) string) [][]string {
	row := func(date, treatment string, sessions, units, events, buyers string, money ...string) []string {
		cells := []string{date}
		if s.Experiment != "" {
			cells = append(cells, treatment)
		}
		cells = append(cells, sessions, units)
		if s.Event != "" {
			cells = append(cells, events)
		}
		return append(append(cells, buyers), money...)
	}
	decimal := func(n int64) string { return strconv.FormatInt(n, 10) }
	rows := [][]string{row("date", "treatment", "sessions", "units", "events", "buyers", "currency", "orders", "items_total", "discounts", "sales")}
	for _, p := range s.Points {
		events := ""
		if p.Events != nil {
			events = decimal(*p.Events)
		}
		for i, m := range p.Money {
			money := []string{m.Currency, decimal(m.Orders), amount(m.ItemsTotal, m.Currency), amount(m.Discounts, m.Currency), amount(m.Sales, m.Currency)}
			if i == 0 {
				rows = append(rows, row(p.Date, p.Treatment, decimal(p.Sessions), decimal(p.Units), events, decimal(p.Buyers), money...))
			} else {
				rows = append(rows, row(p.Date, p.Treatment, "", "", "", "", money...))
			}
		}
	}
	return rows
}
