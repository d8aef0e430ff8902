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

// Period is what a Series has figures of.
type Period string

// Periods. Weeks begin on Monday.
const (
	ByDay   Period = "day"
	ByWeek  Period = "week"
	ByMonth Period = "month"
)

// SeriesQuery chooses what a Series tells. The zero value asks for the last 30 days.
type SeriesQuery struct {
	By         Period   // "": ByDay
	TimeZone   string   // whose days these are: a name such as Europe/Berlin; "": UTC
	From, To   string   // dates such as 2026-01-31, To exclusive; "": the service chooses
	Experiment string   // figures of its units, by treatment; "": of all units
	Event      string   // a type of event to count besides
	Settings   Settings // AsOf and, of Experiment, Run, Tolerance, AfterStop and Conflicting: the others are for reports alone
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

// ParseSeriesQuery reads the query of a request for a Series. It returns an
// *experiment.InvalidError. Whether there are such periods and days, who makes a Series judges.
func ParseSeriesQuery(q url.Values) (SeriesQuery, error) {
	out := SeriesQuery{
		By: Period(q.Get(byParam)), TimeZone: q.Get(timeZoneParam), From: q.Get(fromParam), To: q.Get(toParam),
		Experiment: q.Get(experimentParam), Event: q.Get(eventParam),
	}
	settings := url.Values{asOfParam: q[asOfParam]}
	for _, name := range []string{runParam, toleranceParam, afterStopParam, conflictingParam} {
		if out.Experiment == "" && q.Get(name) != "" {
			return out, &experiment.InvalidError{Field: name, Reason: "is for the units of an experiment: name one, as in experiment=button"}
		}
		settings[name] = q[name]
	}
	var err error
	out.Settings, err = ParseSettings(settings)
	return out, err
}

// Query is what ParseSeriesQuery reads as s.
func (s SeriesQuery) Query() url.Values {
	s.Settings.By, s.Settings.Days, s.Settings.Afresh = "", 0, false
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

// Series are the figures of one period after the other.
type Series struct {
	By          Period     `json:"by"`
	TimeZone    string     `json:"tz"`
	From        string     `json:"from"` // the first day of the first period
	To          string     `json:"to"`   // the day after the last one
	Experiment  string     `json:"experiment,omitempty"`
	Run         int        `json:"run,omitempty"` // of the experiment
	Event       string     `json:"event,omitempty"`
	GeneratedAt time.Time  `json:"generated_at"`
	AsOf        *time.Time `json:"as_of,omitempty"`    // only what had been received by then counts
	Problems    []string   `json:"problems,omitempty"` // why figures are 0 that may not be meant to be

	// Points has every period, also those in which nothing happened. Of an experiment each has
	// a point for every treatment.
	Points []SeriesPoint `json:"points"`
}

// SeriesPoint is what happened in one period.
type SeriesPoint struct {
	Date      string `json:"date"`                // its first day
	Treatment string `json:"treatment,omitempty"` // of an experiment
	Sessions  int64  `json:"sessions"`
	Units     int64  `json:"units"`            // that had any event
	Events    *int64 `json:"events,omitempty"` // of the type that was asked for
	Orders    int64  `json:"orders"`           // that were placed then, and not cancelled later
	Buyers    int64  `json:"buyers"`           // units that placed them

	// Money has all currencies of the Series in the same order, that of most orders first. There
	// is always one; its name is empty if nothing was sold.
	Money []SeriesMoney `json:"money"`
}

// SeriesMoney is what the orders of a period have come to in one currency, in its minor units.
type SeriesMoney struct {
	Currency   string `json:"currency"`
	Orders     int64  `json:"orders"`
	ItemsTotal int64  `json:"items_total"`
	Discounts  int64  `json:"discounts"`
	Sales      int64  `json:"sales"` // items total - discounts
}

// WriteCSV prints the table of s, with amounts in minor units.
func (s Series) WriteCSV(w io.Writer) error {
	return writeCSV(w, s.Table(func(minor int64, _ string) string { return strconv.FormatInt(minor, 10) }))
}

// WriteSheet is WriteCSV with amounts as people write them, such as 19.99.
func (s Series) WriteSheet(w io.Writer) error { return writeCSV(w, s.Table(words.PlainAmount)) }

func writeCSV(w io.Writer, table [][]string) error {
	out := csv.NewWriter(w)
	for _, line := range table {
		_ = out.Write(sheet.EscapeFormulas(line)) // Error tells
	}
	out.Flush()
	return out.Error()
}

// Table returns the names of columns, and below them a line for each point. Every further
// currency has a line of its own, in which is empty what is not about money: so the sum of a
// column counts nothing twice. What was not asked for has no column.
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
