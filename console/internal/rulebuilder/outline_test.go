package rulebuilder_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/console/internal/rulebuilder"
)

// formula is a rule's meaning. A formula without operands tests the attribute that has its index.
type formula struct {
	index    int
	any      bool
	operands []formula
}

// evaluate returns the formula's value without the removed condition. The result exists is false if no condition remains.
func (f formula) evaluate(attributes map[string]any, removed int) (value, exists bool) {
	if f.operands == nil {
		return attributes[fmt.Sprint("a", f.index)] == true, f.index != removed
	}
	var values []bool
	for _, operand := range f.operands {
		if value, exists := operand.evaluate(attributes, removed); exists {
			values = append(values, value)
		}
	}
	return slices.Contains(values, f.any) == f.any, len(values) > 0
}

// newRandomRule returns a rule whose conditions contain operators and brackets that do not divide the rule.
func newRandomRule(random *rand.Rand, depth int, count *int) (formula, string) {
	if depth == 0 || random.IntN(4) == 0 {
		spellings := []string{
			`@`, `!(!@ || false)`, `(@ ? true : false)`, `(@) == (true)`, `@ == ("\") || (" != 'é&&?')`, `@ == (r"\" != """ " || // """)`, `[1].all(x, @ && true)`,
		}
		*count++
		return formula{index: *count - 1}, strings.Replace(spellings[random.IntN(len(spellings))], "@", fmt.Sprint("a", *count-1), 1)
	}
	f, text := formula{any: random.IntN(2) == 0}, ""
	for range 2 + random.IntN(2) {
		operand, operandText := newRandomRule(random, depth-1, count)
		if f.operands = append(f.operands, operand); f.any {
			text = rulebuilder.Or(text, operandText)
		} else {
			text = rulebuilder.And(text, "("+operandText+")")
		}
	}
	return f, text
}

func TestOutline_removesExactlyOneCondition(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 150 {
		count := 0
		f, rule := newRandomRule(random, 2, &count)
		removed := random.IntN(count)
		text := rulebuilder.Parse(rule).Without(removed)
		for range 8 {
			attributes := map[string]any{}
			for i := range count {
				attributes[fmt.Sprint("a", i)] = random.IntN(2) == 0
			}
			want, exists := f.evaluate(attributes, removed)
			if exists != (text != "") || exists && evaluateRule(t, text, attributes) != want {
				t.Fatalf("%s without condition %d is %q, which is wrong for %v", rule, removed, text, attributes)
			}
		}
	}
}

func TestParse_keepsCommentedRulesWhole(t *testing.T) {
	t.Parallel()
	if o := rulebuilder.Parse("a // && b\n && c"); len(o.Parts) > 0 {
		t.Errorf("the outline has the parts %v", o.Parts)
	}
}
