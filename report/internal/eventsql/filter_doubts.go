package eventsql

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfilter"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// filterCheckUnits is the sample size of FindDoubtfulConditions.
const filterCheckUnits = 10_000

// FindDoubtfulConditions returns the conditions in the filters of e's metrics that name an unknown property, or that miss some of
// a property's values. Such a filter can still match other events, so ExplainFilter does not notice the mistake.
func (s Scope) FindDoubtfulConditions(ctx context.Context, e experiment.Experiment) (found []content.DoubtfulCondition, err error) {
	for _, m := range analysis.MetricsOf(e) {
		for _, c := range listConditions(m) {
			exposed, err := s.countExposed(ctx)
			if err != nil {
				return nil, err
			}
			doubt, err := s.sample(exposed, filterCheckUnits).checkCondition(ctx, m, c)
			if err == nil && doubt.Problem == content.UnknownProperty && exposed > filterCheckUnits { // A sample can lack a rare property.
				doubt, err = s.checkCondition(ctx, m, c)
			}
			if err != nil {
				return nil, err
			} else if doubt.Problem != "" && !slices.Contains(found, doubt) {
				found = append(found, doubt)
			}
		}
	}
	return found, nil
}

// countExposed counts the run's exposures, including those that the report excludes.
func (s Scope) countExposed(ctx context.Context) (int64, error) {
	q := s.query()
	sql := `SELECT count(*) AS units FROM exposure WHERE run_id = $1`
	if s.domain != nil {
		sql = `SELECT count(*) AS units FROM ` + assignedSQL(q, s) + ` a`
	}
	rows, err := collectOnce[struct{ Units int64 }](ctx, s, q, "count the exposures", sql)
	if err != nil {
		return 0, err
	}
	return rows[0].Units, nil
}

// eventCondition is a test of one property in the events of one type.
type eventCondition struct {
	*eventfilter.Filter

	event       string
	anyCurrency bool // the rule has no condition on the currency
}

// mixesCurrencies reports whether the condition compares an amount of money with a number other than 0, whatever the currency.
func (c eventCondition) mixesCurrencies() bool {
	return c.anyCurrency && c.Number != 0 && (c.Property == "items_total" || c.Property == "discounts")
}

func listConditions(m experiment.Metric) (conditions []eventCondition) {
	if m.Where != nil {
		for _, name := range slices.Sorted(maps.Keys(*m.Where)) {
			texts := []string{property.Format((*m.Where)[name].Any())}
			conditions = append(conditions, eventCondition{&eventfilter.Filter{Operator: eventfilter.OneOf, Property: name, Texts: texts}, m.Event, false})
		}
	}
	if m.Property != "" && !m.Kind.Traits().NeedsValue { // Other kinds count the events without a value.
		conditions = append(conditions, eventCondition{&eventfilter.Filter{Operator: eventfilter.OneOf, Property: m.Property, Texts: []string{""}}, m.Event, false})
	}
	for _, f := range m.Filters() {
		parts := parseRule(f.Rule).Conditions()
		anyCurrency := !slices.ContainsFunc(parts, func(c *eventfilter.Filter) bool { return c.Property == "currency" })
		for _, c := range parts {
			conditions = append(conditions, eventCondition{c, f.Event, anyCurrency})
		}
	}
	return conditions
}

// checkCondition returns a result without a problem if the condition fits the events, or if there are no events.
func (s Scope) checkCondition(ctx context.Context, m experiment.Metric, c eventCondition) (content.DoubtfulCondition, error) {
	q, check := s.query(), filterCheck{scope: s, events: eventFilter{event: c.event, from: -s.tolerance, skipUnsigned: m.SkipUnsigned}}
	matches := eventFilter{rule: c.Filter}.ruleSQL(q, func(string) string { return `text` })
	problem, isMissed := content.NotANumber, matches+` IS NULL`
	if c.Operator == eventfilter.IsTrue {
		problem = content.NotABoolean
	}
	if c.Operator == eventfilter.OneOf {
		problem, isMissed = content.SimilarValue, `NOT `+matches+` AND `+inSQL(q, foldSQL, listSpellings(c.Texts), "text")
	}
	type counts struct {
		Texts, Known, Currencies int64
		Example                  *string
	}
	rows, err := collectOnce[counts](ctx, s, q, "compare the filter with the events' properties", `
SELECT count(*) AS texts, count(text) AS known, count(DISTINCT currency) AS currencies, min(CASE WHEN text <> '' AND `+isMissed+` THEN text END) AS example
FROM (SELECT DISTINCT `+check.events.propertyOrFieldSQL(q, c.Property)+` COLLATE "C" AS text, currency`+check.fromSQL(q)+`) listed`)
	doubt := content.DoubtfulCondition{Metric: m.Key, Event: c.event, Property: c.Property}
	switch {
	case err != nil:
	case rows[0].Texts > 0 && rows[0].Known == 0:
		doubt.Problem = content.UnknownProperty
	case rows[0].Example != nil:
		doubt.Problem, doubt.Example = problem, *rows[0].Example
	case rows[0].Currencies > 1 && c.mixesCurrencies():
		doubt.Problem = content.SeveralCurrencies
	case rows[0].Known < rows[0].Texts && c.Operator != eventfilter.Present:
		var isUneven bool
		if isUneven, err = check.lacksPropertyUnevenly(ctx, c.Filter); isUneven {
			doubt.Problem = content.UnevenProperty
		}
	}
	return doubt, err
}

// foldSQL removes the outer spaces of the column text, and converts its ASCII letters to lower case. The databases' own lower differs in other letters.
const foldSQL = `translate(trim(text), 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz')`

// listSpellings returns the results of foldSQL that probably mean one of the texts. PostgreSQL exports booleans as t and f.
func listSpellings(texts []string) (spellings []string) {
	lower := func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}
	for _, text := range texts {
		if spellings = append(spellings, strings.Map(lower, strings.Trim(text, " "))); text == "true" || text == "false" {
			spellings = append(spellings, text[:1])
		}
	}
	return spellings
}
