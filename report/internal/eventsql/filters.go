package eventsql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfilter"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/internal/words"
)

// Limits on the names and values with which ExplainFilter helps to correct a filter.
const (
	maxSearchedTexts = 1000
	maxShownTexts    = 5
)

// ExplainFilter implements analysis.Source.
func (s Scope) ExplainFilter(ctx context.Context, m experiment.Metric) (string, error) {
	for _, explain := range []func(context.Context, experiment.Metric) (string, error){s.explainRules, s.explainWhere, s.explainOrders, s.explainDistinct} {
		if text, err := explain(ctx, m); text != "" || err != nil {
			return text, err
		}
	}
	return "", nil
}

// explainOrders returns an explanation if one of m's filters excludes all orders, although single purchase events may match.
func (s Scope) explainOrders(ctx context.Context, m experiment.Metric) (string, error) {
	all := eventFilter{event: experiment.EventPurchase, from: -s.tolerance, statusBeforeWindow: "before", skipUnsigned: m.SkipUnsigned}
	var filters []eventFilter
	for _, f := range m.Filters() {
		if c := all; f.Event == experiment.EventPurchase {
			c.rule = parseRule(f.Rule)
			filters = append(filters, c)
		}
	}
	if c := all; m.Event == experiment.EventPurchase && m.Where != nil {
		c.rule, c.where = parseRule(m.Filter), m.Where
		filters = append(filters, c)
	}
	count := func(c eventFilter, condition string) (int64, error) {
		q := s.query()
		row, err := collectOne[struct{ Orders int64 }](ctx, q, "count the orders that match the filter", `
SELECT count(*) AS orders FROM (`+classifiedPurchasesSQL(q, s, c, experiment.MetricConversion.Traits())+`) judged WHERE fate = 'counts' AND `+condition)
		return row.Orders, err
	}
	for _, c := range filters {
		if matching, err := count(c, `NOT is_void`); err != nil {
			return "", err
		} else if matching > 0 {
			continue
		}
		orders, err := count(all, `stands`)
		if orders == 0 {
			return "", err
		}
		return "The exposed units have " + words.CountNoun(orders, "order") + ", and none that counts matches. A filter tests whole orders, not their " +
			"refunds or earlier versions, and never selects a cancelled order. To measure refunds or cancellations, send an event of another type for each.", nil
	}
	return "", nil
}

// explainWhere returns why m's where excludes all events of one type.
func (s Scope) explainWhere(ctx context.Context, m experiment.Metric) (string, error) {
	if m.Where == nil || len(*m.Where) == 0 {
		return "", nil
	}
	types := []string{m.Event}
	if m.Per != "" && m.PerFilter == "" {
		types = append(types, m.Per)
	}
	if m.Steps != nil {
		types = append(types, *m.Steps...)
	}
	for i, eventType := range types {
		if slices.Index(types, eventType) < i {
			continue
		}
		c := filterCheck{s, eventFilter{event: eventType, from: -s.tolerance, skipUnsigned: m.SkipUnsigned}, *m.Where}
		if text, err := c.explain(ctx, eventType != m.Event); text != "" || err != nil {
			return text, err
		}
	}
	return "", nil
}

// explainRules returns why one of m's rules excludes all events of its type.
func (s Scope) explainRules(ctx context.Context, m experiment.Metric) (string, error) {
	for _, f := range m.Filters() {
		if _, err := eventfilter.Parse(f.Rule); err != nil {
			return fmt.Sprintf("This version of xpd cannot read its %s: %v.", f.Field, err), nil
		}
		c := filterCheck{scope: s, events: eventFilter{event: f.Event, from: -s.tolerance, skipUnsigned: m.SkipUnsigned}}
		if text, err := c.explainRule(ctx, f.Rule, "matches "+strings.Join(strings.Fields(f.Rule), " ")); text != "" || err != nil {
			return text, err
		}
	}
	return "", nil
}

// explainDistinct returns an explanation if no event has the property whose distinct values m counts.
func (s Scope) explainDistinct(ctx context.Context, m experiment.Metric) (string, error) {
	if m.Kind.Traits().Distinct != experiment.DistinctProperty {
		return "", nil
	}
	c := filterCheck{scope: s, events: eventFilter{event: m.Event, from: -s.tolerance, skipUnsigned: m.SkipUnsigned}}
	return c.explainRule(ctx, strconv.Quote(m.Property)+" in attributes", "has the property")
}

// explainRule returns why a rule excludes all of the events, or "" if it does not. predicate says what a matching event does.
func (c filterCheck) explainRule(ctx context.Context, rule, predicate string) (string, error) {
	q, filter := c.scope.query(), eventFilter{rule: parseRule(rule)}
	counts, err := collectOne[matchCounts](ctx, q, "count the events that match the filter", `
SELECT count(*) AS events, count(*) FILTER (WHERE `+filter.eventRuleSQL(q)+`) AS matching`+c.fromSQL(q))
	if err != nil || counts.Events == 0 || counts.Matching > 0 {
		return "", err
	}
	events := words.CountNoun(counts.Events, c.events.event+" event")
	sentences := []string{fmt.Sprintf("The exposed units have %s, and none %s.", events, predicate)}
	for _, name := range filter.listPrintedProperties() {
		values, err := c.explainCondition(ctx, name)
		if err != nil {
			return "", err
		}
		sentences = append(sentences, values)
	}
	return strings.Join(sentences, " "), nil
}

// filterCheck compares a filter with the events of one type that the exposed units had after their exposure.
type filterCheck struct {
	scope  Scope
	events eventFilter // selects the events regardless of their properties
	where  experiment.Conditions
}

func (c filterCheck) fromSQL(q *Query) string {
	return ` FROM (` + exposedEventsSQL(q, c.scope, c.events, `, e.properties, e.value, e.items_total, e.discounts, e.currency`) + `) e WHERE NOT late AND occurred_at >= exposed + ` + q.Arg(c.events.from, "interval")
}

// matchCounts counts all events, the events that have at least one of a filter's properties, and the events that match the filter.
type matchCounts struct{ Events, Described, Matching int64 }

func (c filterCheck) countMatches(ctx context.Context, where experiment.Conditions) (matchCounts, error) {
	q := c.scope.query()
	return collectOne[matchCounts](ctx, q, "count the events that match the filter", `
SELECT count(*) AS events, count(*) FILTER (WHERE `+q.hasAnyPropertySQL(slices.Sorted(maps.Keys(where)))+`) AS described,
	count(*) FILTER (WHERE `+q.matchesSQL(where)+`) AS matching`+c.fromSQL(q))
}

// explain returns why the filter excludes all of the events, or "" if it does not. If allowsMissing is true, a condition does not exclude
// events that lack its property, as in the denominator of a ratio.
func (c filterCheck) explain(ctx context.Context, allowsMissing bool) (string, error) {
	all, err := c.countMatches(ctx, c.where)
	if err != nil || all.Events == 0 || all.Matching > 0 {
		return "", err
	}
	var causes []string
	for _, name := range slices.Sorted(maps.Keys(c.where)) {
		one := all
		if len(c.where) > 1 {
			if one, err = c.countMatches(ctx, experiment.Conditions{name: c.where[name]}); err != nil {
				return "", err
			}
		}
		if isExcused := allowsMissing && one.Described < one.Events; one.Matching == 0 && !isExcused {
			cause, err := c.explainCondition(ctx, name)
			if err != nil {
				return "", err
			}
			causes = append(causes, cause)
		}
	}
	if causes == nil && allowsMissing {
		return "", nil
	} else if causes == nil {
		causes = []string{"Each value occurs, but no event has all of the values."}
	}
	return fmt.Sprintf("The exposed units have %s, and none matches. %s", words.CountNoun(all.Events, c.events.event+" event"), strings.Join(causes, " ")), nil
}

// explainCondition returns a sentence on a property whose condition no event meets.
func (c filterCheck) explainCondition(ctx context.Context, name string) (string, error) {
	q := c.scope.query()
	var printed string
	if isRule := c.where == nil; isRule { // A metric's where never reads an event's fields.
		printed = c.events.propertyOrFieldSQL(q, name)
	} else {
		printed = q.propertyOrNullSQL(name)
	}
	values, err := listCommonTexts(ctx, q, `SELECT `+printed+` AS text`+c.fromSQL(q)+` AND `+printed+` IS NOT NULL`)
	if err != nil {
		return "", err
	}
	if value, hasValue := c.where[name]; hasValue && len(values) > 0 {
		wanted := property.Format(value.Any())
		return fmt.Sprintf("The property %s is never %q; its values are %s.", name, wanted, quoteSimilar(wanted, values)), nil
	} else if len(values) > 0 {
		return fmt.Sprintf("The values of the property %s are %s.", name, quoteTexts(values)), nil
	}
	if isAttribute, err := IsAttribute(ctx, c.scope.View, name); isAttribute || err != nil {
		return name + " is an attribute from a feed, and a filter reads only event properties; break the report down by " + name + " instead.", err
	}
	q = c.scope.query()
	names, err := listCommonTexts(ctx, q, `SELECT `+q.propertyNamesSQL()+` AS text`+c.fromSQL(q))
	if len(names) == 0 {
		return fmt.Sprintf("The property %s is unknown; these events have no properties.", name), err
	}
	return fmt.Sprintf("The property %s is unknown; these events have %s.", name, quoteSimilar(name, names)), err
}

// listCommonTexts returns the distinct values of a query's column text, most common first.
func listCommonTexts(ctx context.Context, q *Query, sql string) (texts []string, err error) {
	rows, err := collect[struct{ Text string }](ctx, q, "list the properties of the events", `
SELECT text FROM (`+sql+`) listed GROUP BY text ORDER BY count(*) DESC, text COLLATE "C" LIMIT `+strconv.Itoa(maxSearchedTexts))
	for _, r := range rows {
		texts = append(texts, r.Text)
	}
	return texts, err
}

// quoteSimilar lists the texts that are most similar to wanted, ignoring case. Equally similar texts keep their order.
func quoteSimilar(wanted string, texts []string) string {
	distances := map[string]int{}
	for _, text := range texts {
		distances[text] = editDistance(strings.ToLower(wanted), strings.ToLower(text))
	}
	slices.SortStableFunc(texts, func(a, b string) int { return distances[a] - distances[b] })
	return quoteTexts(texts)
}

// quoteTexts lists the first texts.
func quoteTexts(texts []string) string {
	var quoted []string
	for _, text := range texts[:min(len(texts), maxShownTexts)] {
		quoted = append(quoted, fmt.Sprintf("%.80q", text))
	}
	if len(texts) > maxShownTexts {
		return strings.Join(quoted, ", ") + " and others"
	}
	return strings.Join(quoted, ", ")
}
