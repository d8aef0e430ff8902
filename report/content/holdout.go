package content

import "net/url"

// HoldoutQuery asks what all experiments in a domain have brought together.
type HoldoutQuery struct {
	Domain     string // whose holdout is the control
	From, To   string // dates such as 2026-01-31, To exclusive; "": since the domain was last changed, until now
	TimeZone   string // whose days these are: a name such as Europe/Berlin; "": UTC
	UnitType   string // "": that of Experiment, or else user
	Experiment string // whose metrics to compare by, a draft's too; "": conversion and sales
}

const unitTypeParam = "unit_type"

// ParseHoldoutQuery reads the query of a request for the report of a domain.
func ParseHoldoutQuery(domain string, q url.Values) HoldoutQuery {
	return HoldoutQuery{
		Domain: domain, From: q.Get(fromParam), To: q.Get(toParam), TimeZone: q.Get(timeZoneParam),
		UnitType: q.Get(unitTypeParam), Experiment: q.Get(experimentParam),
	}
}

// Query is what ParseHoldoutQuery reads as s, but for the domain.
func (s HoldoutQuery) Query() url.Values {
	q := url.Values{}
	for name, value := range map[string]string{
		fromParam: s.From, toParam: s.To, timeZoneParam: s.TimeZone, unitTypeParam: s.UnitType, experimentParam: s.Experiment,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q
}
