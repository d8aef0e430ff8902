package eventfilter_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/eventfilter"
	"github.com/xpd-platform/xpd/internal/property"
)

func TestParse_refusesOtherPartsOfTheLanguage(t *testing.T) {
	t.Parallel()
	const unsupported, needsConstant = "supports only comparisons", "only with a string in quotes"
	var numbers []string
	for i := range 201 {
		numbers = append(numbers, strconv.Itoa(i))
	}
	for rule, want := range map[string]string{
		``:                                "syntax error",
		"a &&\n b ==":                     "line 2, column 6: the rule has a syntax error",
		`a && segment("staff")`:           "line 1, column 13: a filter supports only",
		`email.endsWith("@shop.example")`: unsupported,
		`version(app) >= version("2.10")`: unsupported,
		`unit.id == "ann"`:                unsupported,
		`price * 2 > 50`:                  unsupported,
		`a ? b : c`:                       unsupported,
		`"vip" in tags`:                   unsupported,
		`tags.exists(t, t == "vip")`:      unsupported,
		`plan in []`:                      unsupported,
		`1 == 1`:                          unsupported,
		`false`:                           unsupported,
		`items_total > 49.99`:             "items_total is in minor units",
		`50.0 <= items_total`:             "items_total is in minor units",
		`discounts in [0, "4.99"]`:        "discounts is in minor units",
		`device == mobile`:                needsConstant,
		`device != null`:                  needsConstant,
		`device == "\x00"`:                needsConstant,
		`plan in ["pro", team]`:           needsConstant,
		`a == "é" || app == 2.10`:         `write 2.1 for the number, or "2.10" for a text`,
		`zip in [10115, 01067]`:           `"01067" for a text`,
		`"2.10" < app`:                    "can use > only with a number",
		strings.Repeat("a || ", 16) + "a": "at most 16 conditions",
		"a in [" + strings.Join(numbers, ", ") + "]": "200 values",
	} {
		if _, err := eventfilter.Parse(rule); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Parse(%.80q) = %v, want %q", rule, err, want)
		}
	}
}

// A filter has the result of the same targeting rule, if the properties have the types that the rule expects. If the targeting rule fails
// because an attribute is missing, the filter is neither true nor false.
func TestParse_agreesWithTargetingRules(t *testing.T) {
	t.Parallel()
	g := generator{rand.New(rand.NewPCG(94, 1))}
	for range 300 {
		rule := g.drawRule(3)
		filter, err := eventfilter.Parse(rule)
		compiled, compileErr := targeting.Compile(rule)
		if err != nil || compileErr != nil {
			t.Fatalf("%s: Parse() = %v, Compile() = %v", rule, err, compileErr)
		}
		for range 20 {
			properties, want := g.drawProperties(), unknown
			if matches, err := compiled.Match(experiment.Facts{Attributes: properties}); err == nil {
				want = truthOf(matches)
			}
			if got := evaluate(filter, properties); got != want {
				t.Fatalf("%s with %v: the filter has the truth value %d, and the targeting rule %d", rule, properties, got, want)
			}
		}
	}
}

// The truth values of SQL are -1 for false, unknown and 1 for true.
const unknown = 0

func truthOf(b bool) int { return map[bool]int{false: -1, true: 1}[b] }

func evaluate(f *eventfilter.Filter, properties map[string]any) int {
	var parts []int
	for _, part := range f.Parts {
		parts = append(parts, evaluate(part, properties))
	}
	value, isPresent := properties[f.Property]
	switch op := f.Operator; {
	case op == eventfilter.And:
		return slices.Min(append(parts, 1))
	case op == eventfilter.Or:
		return slices.Max(parts)
	case op == eventfilter.Not:
		return -parts[0]
	case op == eventfilter.Present:
		return truthOf(isPresent)
	case !isPresent:
		return unknown
	case op == eventfilter.IsTrue:
		return map[any]int{true: 1, false: -1}[value]
	case op == eventfilter.OneOf:
		return truthOf(slices.Contains(f.Texts, property.Format(value)))
	}
	n, _ := strconv.ParseFloat(property.Format(value), 64)
	return truthOf(map[string]bool{"<": n < f.Number, "<=": n <= f.Number, ">": n > f.Number, ">=": n >= f.Number}[string(f.Operator)])
}

type generator struct{ *rand.Rand }

func pick[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g generator) drawProperties() map[string]any {
	properties := map[string]any{"price": pick[any](g, int64(-2), int64(0), 1.5, int64(50), 50.0), "plan": pick(g, "", "pro", "it's"), "gift": pick(g, false, true)}
	delete(properties, pick(g, "", "price", "plan", "gift"))
	return properties
}

func (g generator) drawRule(depth int) string {
	name := func(name string) string { return pick(g, name, "attributes."+name, `attributes["`+name+`"]`) }
	text := func() string { return pick(g, `""`, `'pro'`, `"Pro"`, `"it's"`) }
	equality, comparison := pick(g, " == ", " != "), pick(g, " == ", " != ", " < ", " <= ", " > ", " >= ")
	numbers := []string{"-2", "0", "1.5", "50"}
	if strings.ContainsAny(comparison, "<>") {
		numbers = append(numbers, "-0.0", "1.50", "5e1")
	}
	number := func() string { return pick(g, numbers...) }
	switch n := g.IntN(4); {
	case depth > 0 && n == 0:
		return "!(" + g.drawRule(depth-1) + ")"
	case depth > 0 && n < 3:
		return fmt.Sprintf(pick(g, "%s && %s", "%s || %s", "(%s) && (%s)"), g.drawRule(depth-1), g.drawRule(depth-1))
	}
	return pick(g,
		name("price")+comparison+number(), number()+comparison+name("price"), name("price")+pick(g, " in [0, 50]", " in [1.5, -2]"),
		name("plan")+equality+text(), name("plan")+" in ["+text()+", "+text()+"]",
		pick(g, "", "!")+name("gift"), name("gift")+equality+pick(g, "true", "false"), pick(g, `"price" in attributes`, `"gift" in attributes`, "true"))
}
