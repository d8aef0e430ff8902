package content

import (
	"net/url"
	"strconv"
)

// HoldoutQuery requests a holdout report, which measures the combined effect of all experiments in a domain.
type HoldoutQuery struct {
	Domain     string // the domain whose holdout is the control
	From, To   string // dates such as 2026-01-31, To exclusive; the defaults are the domain's last change and now
	TimeZone   string // time zone of the dates, such as Europe/Berlin; "" means UTC
	UnitType   string // "" means the unit type of Experiment, or else user
	Experiment string // the experiment (or draft) whose metrics are used; "" means conversion and sales
	Afresh     bool   // recompute the report, even if a stored result exists
}

const unitTypeParam = "unit_type"

// ParseHoldoutQuery parses the URL query of a request for a domain's holdout report.
func ParseHoldoutQuery(domain string, q url.Values) HoldoutQuery {
	recompute, _ := strconv.ParseBool(q.Get(recomputeParam))
	return HoldoutQuery{
		Domain: domain, From: q.Get(fromParam), To: q.Get(toParam), TimeZone: q.Get(timeZoneParam),
		UnitType: q.Get(unitTypeParam), Experiment: q.Get(experimentParam), Afresh: recompute,
	}
}

// Query encodes s, except for the domain, as a URL query. It is the inverse of ParseHoldoutQuery.
func (s HoldoutQuery) Query() url.Values {
	q := Settings{Afresh: s.Afresh}.Query()
	for name, value := range map[string]string{
		fromParam: s.From, toParam: s.To, timeZoneParam: s.TimeZone, unitTypeParam: s.UnitType, experimentParam: s.Experiment,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q
}
