package content

import (
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment"
)

// DefaultTolerance is how long before its unit's exposure an event may occur and still count. It allows for clock skew
// and for clients that send timestamps in whole seconds.
const DefaultTolerance = time.Minute

// Bounds of Settings.
const (
	maxTolerance = 24 * time.Hour
	maxAfterStop = 366 * 24 * time.Hour
	maxDays      = 28
)

// Settings select the data that a report includes. The zero value gives the standard report.
type Settings struct {
	Run         int            // run number; 0 means the latest run
	Tolerance   *time.Duration // how long before its unit's exposure an event may occur and still count; nil means DefaultTolerance
	AfterStop   time.Duration  // how long after the stop events still count
	Conflicting bool           // include units seen in two treatments, under their assigned treatment
	AsOf        *time.Time     // include only data received by this time; nil means all data
	By          string         // the dimensions by which to break down the results; see SplitDimensions
	Days        int            // number of days after exposure for which to report daily results
	Afresh      bool           // recompute from raw events, even if a stored result exists
	Outlook     bool           // also estimate the time to a verdict and the power
	Baseline    string         // the key of a treatment with which to also compare all other treatments

	// DateRange is omitted from stored requests if it is zero, so that all releases store the other requests in the same form.
	DateRange DateRange `json:",omitzero"`
}

// Names of the query parameters.
const (
	toleranceParam   = "tolerance_seconds"
	afterStopParam   = "after_stop_seconds"
	conflictingParam = "conflicting"
	asOfParam        = "as_of"
	propertyParam    = "by"
	daysParam        = "days"
	recomputeParam   = "afresh"
	outlookParam     = "outlook"
	runParam         = "run"
	baselineParam    = "baseline"
)

// ParseSettings parses the URL query of a report request. Errors are of type *experiment.InvalidError.
func ParseSettings(q url.Values) (Settings, error) {
	s := Settings{Baseline: q.Get(baselineParam)}
	tolerance, given, err := parseSeconds(q, toleranceParam, maxTolerance)
	if err != nil {
		return s, err
	}
	if given {
		s.Tolerance = &tolerance
	}
	if s.AfterStop, _, err = parseSeconds(q, afterStopParam, maxAfterStop); err != nil {
		return s, err
	}
	if err := parseBoolParams(q, &s); err != nil {
		return s, err
	}
	if text := q.Get(runParam); text != "" {
		if s.Run, err = strconv.Atoi(text); err != nil || s.Run < 1 {
			return s, &experiment.InvalidError{Field: runParam, Reason: "must be a run number of 1 or higher"}
		}
	}
	if s.By = q.Get(propertyParam); !utf8.ValidString(s.By) || strings.ContainsRune(s.By, 0) {
		return s, &experiment.InvalidError{Field: propertyParam, Reason: "must be the name of an event property"}
	}
	if err := CheckDimensions(s.By); err != nil {
		return s, err
	}
	if text := q.Get(daysParam); text != "" {
		if s.Days, err = strconv.Atoi(text); err != nil || s.Days < 1 || s.Days > maxDays {
			return s, &experiment.InvalidError{Field: daysParam, Reason: "must be a whole number from 1 to " + strconv.Itoa(maxDays)}
		}
	}
	if s.AsOf, err = parseAsOf(q); err != nil {
		return s, err
	}
	s.DateRange, err = parseDateRange(q)
	return s, err
}

// parseAsOf parses the parameter as_of, and returns nil if it is empty. A date alone is invalid, because it could mean either end of the day.
func parseAsOf(q url.Values) (asOf *time.Time, err error) {
	text := q.Get(asOfParam)
	if text == "" {
		return asOf, nil
	}
	zone, err := parseZone(q)
	if err != nil {
		return nil, err
	}
	at, ok := parseTimeIn(text, zone)
	if !ok || len(text) == len(time.DateOnly) {
		return nil, &experiment.InvalidError{Field: asOfParam, Reason: "must be a time such as 2026-03-13T00:00:00Z"}
	}
	return &at, nil
}

// parseSeconds parses a parameter that is a number of seconds from 0 to limit. given is false if the parameter is empty.
func parseSeconds(q url.Values, name string, limit time.Duration) (d time.Duration, given bool, err error) {
	text := q.Get(name)
	if text == "" {
		return 0, false, nil
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !(n >= 0 && n <= limit.Seconds()) {
		return 0, true, &experiment.InvalidError{Field: name, Reason: "must be a number from 0 to " + strconv.Itoa(int(limit.Seconds()))}
	}
	return time.Duration(n * float64(time.Second)), true, nil
}

// Query encodes s as a URL query. It is the inverse of ParseSettings.
func (s Settings) Query() url.Values {
	q := url.Values{}
	if s.Run != 0 {
		q.Set(runParam, strconv.Itoa(s.Run))
	}
	if s.Tolerance != nil {
		q.Set(toleranceParam, secondsText(*s.Tolerance))
	}
	if s.AfterStop != 0 {
		q.Set(afterStopParam, secondsText(s.AfterStop))
	}
	if s.Conflicting {
		q.Set(conflictingParam, "true")
	}
	if s.By != "" {
		q.Set(propertyParam, s.By)
	}
	if s.Days != 0 {
		q.Set(daysParam, strconv.Itoa(s.Days))
	}
	if s.Afresh {
		q.Set(recomputeParam, "true")
	}
	if s.Outlook {
		q.Set(outlookParam, "true")
	}
	if s.Baseline != "" {
		q.Set(baselineParam, s.Baseline)
	}
	if s.AsOf != nil {
		q.Set(asOfParam, s.AsOf.Format(time.RFC3339Nano))
	}
	s.DateRange.addTo(q)
	return q
}

func secondsText(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }

func parseBoolParams(q url.Values, s *Settings) (err error) {
	for name, into := range map[string]*bool{conflictingParam: &s.Conflicting, recomputeParam: &s.Afresh, outlookParam: &s.Outlook} {
		if text := q.Get(name); text != "" {
			if *into, err = strconv.ParseBool(text); err != nil {
				return &experiment.InvalidError{Field: name, Reason: "must be true or false"}
			}
		}
	}
	return nil
}
