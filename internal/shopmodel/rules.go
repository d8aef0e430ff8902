package shopmodel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Truth is a value of three-valued logic. A conjunction is the minimum of its operands, and a disjunction is the maximum.
type Truth int

// The results of a rule.
const (
	False Truth = iota - 1
	Unknown
	True
)

// Rule is the meaning of a filter's text. absent is the result of a presence test for a property that the event lacks.
type Rule func(p Properties, absent Truth) Truth

func truthOf(isTrue bool) Truth {
	if isTrue {
		return True
	}
	return False
}

// Is tests whether a property prints like one of the values. No rule of the tests compares a property that can be an empty string.
func Is(name string, values ...any) Rule {
	return func(p Properties, _ Truth) Truth {
		value, has := p[name]
		if !has {
			return Unknown
		}
		return truthOf(slices.ContainsFunc(values, func(v any) bool { return fmt.Sprint(v) == fmt.Sprint(value) }))
	}
}

// Boolean tests a boolean property.
func Boolean(name string) Rule {
	return func(p Properties, _ Truth) Truth {
		return map[string]Truth{"true": True, "false": False}[fmt.Sprint(p[name])]
	}
}

// Number tests a numeric property.
func Number(name string, test func(float64) bool) Rule {
	return func(p Properties, _ Truth) Truth {
		number := p.parseNumber(name)
		if number == nil {
			return Unknown
		}
		return truthOf(test(*number))
	}
}

// Has tests whether an event has a property that is not an empty string.
func Has(name string) Rule {
	return func(p Properties, absent Truth) Truth {
		if value, has := p[name]; has && value != "" {
			return True
		}
		return absent
	}
}

// Not negates a rule.
func Not(rule Rule) Rule {
	return func(p Properties, absent Truth) Truth { return -rule(p, absent) }
}

// And is the conjunction of rules. Without rules, the result is true.
func And(rules ...Rule) Rule {
	return func(p Properties, absent Truth) Truth {
		result := True
		for _, rule := range rules {
			result = min(result, rule(p, absent))
		}
		return result
	}
}

// Or is the disjunction of two rules.
func Or(a, b Rule) Rule {
	return func(p Properties, absent Truth) Truth { return max(a(p, absent), b(p, absent)) }
}

// parseNumber returns the value of a property that prints as a plain decimal, and otherwise nil.
func (p Properties) parseNumber(name string) *float64 {
	text := fmt.Sprint(p[name])
	for _, digits := range strings.SplitN(strings.TrimPrefix(text, "-"), ".", 2) {
		if digits == "" || strings.Trim(digits, "0123456789") != "" {
			return nil
		}
	}
	number, _ := strconv.ParseFloat(text, 64)
	return &number
}

// withFields returns the properties of an event, and the fields that a rule can read.
func (e Event) withFields() Properties {
	all := Properties{}
	if order := cmp.Or(e.ordered, e.Amounts); e.Type == Purchase && order.Total < 0 { // a refund without an order
		all["currency"] = order.Currency
	} else if e.Type == Purchase {
		all = Properties{"items_total": order.Total, "discounts": order.Discounts, "currency": order.Currency}
	}
	if e.Value != nil {
		all["value"] = strconv.FormatFloat(*e.Value, 'f', -1, 64)
	}
	maps.Copy(all, e.listCurrentProperties())
	return all
}

// listCurrentProperties returns the properties that rules and a metric's Property read.
func (e Event) listCurrentProperties() Properties {
	all := Properties{}
	maps.Copy(all, e.Properties)
	maps.Copy(all, e.corrected)
	return all
}

// satisfies reports whether one of the metric's filters is true for an event. An empty filter selects all events.
func (m Metric) satisfies(filter string, e Event) bool {
	return filter == "" || m.Rules[filter](e.withFields(), False) == True
}

// evaluateOwnFilters returns the conjunction of Where and Filter.
func (m Metric) evaluateOwnFilters(e Event, absent Truth) Truth {
	result := True
	for name, value := range m.Where {
		result = min(result, Is(name, value)(e.Properties, absent))
	}
	if m.Filter != "" {
		visible := e.listCurrentProperties()
		if e.Type == m.Event { // The fields of a denominator's events mean something else.
			visible = e.withFields()
		}
		result = min(result, m.Rules[m.Filter](visible, absent))
	}
	return result
}
