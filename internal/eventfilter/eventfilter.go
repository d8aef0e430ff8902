// Package eventfilter parses the rules by which metrics select events. A filter is written like a targeting rule, but may use only
// comparisons of a property with constants, lists, tests of presence, and the operators &&, || and !.
package eventfilter

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"

	"github.com/xpd-platform/xpd/internal/property"
)

// Limits of a filter, which bound the size of its SQL.
const (
	maxConditions = 16
	maxValues     = 200 // in all lists together
)

// Operator is the kind of a Filter. The value of a numeric comparison is its symbol in SQL.
type Operator string

// The operators.
const (
	And     Operator = "AND" // Without Parts, the filter matches every event.
	Or      Operator = "OR"
	Not     Operator = "NOT"
	Present Operator = "present"
	IsTrue  Operator = "true" // A value that is not a boolean is like a missing value.
	OneOf   Operator = "one of"
	Below   Operator = "<"
	AtMost  Operator = "<="
	Above   Operator = ">"
	AtLeast Operator = ">="
)

// Filter is a condition on one property, or a combination of filters. As in a targeting rule, a comparison with a missing property is
// neither true nor false, and neither is its negation.
type Filter struct {
	Operator Operator
	Parts    []*Filter // for And, Or and Not

	Property string
	Texts    []string // for OneOf: the values, as package property prints them
	Number   float64  // for a numeric comparison
}

// Conditions returns the parts of f that test a property. f may be nil.
func (f *Filter) Conditions() (conditions []*Filter) {
	if f == nil {
		return nil
	} else if f.Property != "" {
		return []*Filter{f}
	}
	for _, part := range f.Parts {
		conditions = append(conditions, part.Conditions()...)
	}
	return conditions
}

// Parse parses a rule. The error says which part of the rule a filter cannot have.
func Parse(rule string) (*Filter, error) {
	p, err := parser.NewParser()
	if err != nil {
		return nil, err
	}
	tree, problems := p.Parse(common.NewTextSource(rule))
	if found := problems.GetErrors(); len(found) > 0 {
		return nil, fmt.Errorf("line %d, column %d: the rule has a syntax error", found[0].Location.Line(), found[0].Location.Column()+1)
	}
	f, err := converter{tree.SourceInfo(), []rune(rule)}.convert(tree.Expr())
	if err != nil {
		return nil, err
	}
	values := 0
	for _, c := range f.Conditions() {
		values += len(c.Texts)
	}
	if len(f.Conditions()) > maxConditions || values > maxValues {
		return nil, fmt.Errorf("a filter can have at most %d conditions and %d values: send a property that names the group of events", maxConditions, maxValues)
	}
	return f, nil
}

// converter turns CEL's syntax tree into a Filter.
type converter struct {
	info *ast.SourceInfo
	rule []rune
}

func (c converter) convert(e ast.Expr) (*Filter, error) {
	if name, ok := propertyName(e); ok { // The property is a boolean.
		return &Filter{Operator: IsTrue, Property: name}, nil
	}
	if literal(e) == true {
		return &Filter{Operator: And}, nil
	}
	if e.Kind() != ast.CallKind {
		return nil, c.refuse(e)
	}
	switch name, args := e.AsCall().FunctionName(), e.AsCall().Args(); name {
	case operators.LogicalAnd:
		return c.combine(And, args)
	case operators.LogicalOr:
		return c.combine(Or, args)
	case operators.LogicalNot:
		return c.combine(Not, args)
	case operators.In:
		return c.convertIn(e, args[0], args[1])
	case operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		return c.convertComparison(e, strings.Trim(name, "_"), args[0], args[1])
	}
	return nil, c.refuse(e)
}

func (c converter) combine(operator Operator, args []ast.Expr) (*Filter, error) {
	f := &Filter{Operator: operator}
	for _, arg := range args {
		part, err := c.convert(arg)
		if err != nil {
			return nil, err
		}
		f.Parts = append(f.Parts, part)
	}
	return f, nil
}

func (c converter) convertIn(whole, left, right ast.Expr) (*Filter, error) {
	if name, ok := literal(left).(string); ok && name != "" && isAttributes(right) {
		return &Filter{Operator: Present, Property: name}, nil
	}
	name, ok := propertyName(left)
	if !ok || right.Kind() != ast.ListKind || right.AsList().Size() == 0 {
		return nil, c.refuse(whole)
	}
	if err := c.checkAmounts(left, right.AsList().Elements()...); err != nil {
		return nil, err
	}
	return c.oneOf(name, right.AsList().Elements()...)
}

func (c converter) convertComparison(whole ast.Expr, symbol string, left, right ast.Expr) (*Filter, error) {
	if literal(left) != nil {
		left, right, symbol = right, left, strings.NewReplacer("<", ">", ">", "<").Replace(symbol)
	}
	if err := c.checkAmounts(left, right); err != nil {
		return nil, err
	}
	name, ok := propertyName(left)
	switch {
	case !ok:
		return nil, c.refuse(whole)
	case symbol == "==":
		return c.oneOf(name, right)
	case symbol == "!=":
		equal, err := c.oneOf(name, right)
		return &Filter{Operator: Not, Parts: []*Filter{equal}}, err
	}
	switch n := literal(right).(type) {
	case int64:
		return &Filter{Operator: Operator(symbol), Property: name, Number: float64(n)}, nil
	case float64:
		return &Filter{Operator: Operator(symbol), Property: name, Number: n}, nil
	}
	return nil, c.fail(right, "a filter can use "+symbol+" only with a number, as in price "+symbol+" 50")
}

// checkAmounts refuses a constant with decimal places if field is an amount of a purchase, because the user probably means major units.
func (c converter) checkAmounts(field ast.Expr, constants ...ast.Expr) error {
	if name := field.AsIdent(); name == "items_total" || name == "discounts" {
		for _, e := range constants {
			text, _ := literal(e).(string)
			if _, isFloat := literal(e).(float64); isFloat || strings.ContainsAny(text, ".,") {
				return c.fail(e, fmt.Sprintf("%s is in minor units, such as cents: write 4999 for 49.99, or attributes.%[1]s for a property of that name", name))
			}
		}
	}
	return nil
}

func (c converter) oneOf(name string, constants ...ast.Expr) (*Filter, error) {
	f := &Filter{Operator: OneOf, Property: name}
	for _, e := range constants {
		value := literal(e)
		if value == nil {
			return nil, c.fail(e, `a filter can compare a property only with a string in quotes, a number, true or false, as in device == "mobile"`)
		}
		text := property.Format(value)
		if written := c.findNumber(e); written != "" && written != strings.TrimPrefix(text, "-") { // It may be a version or a postal code.
			return nil, c.fail(e, fmt.Sprintf("%s is read as the number %s: write %[2]s for the number, or %[1]q for a text", written, strings.TrimPrefix(text, "-")))
		}
		if !slices.Contains(f.Texts, text) {
			f.Texts = append(f.Texts, text)
		}
	}
	return f, nil
}

// findNumber returns the literal e as the rule has it, without its sign. The result is empty if e is not a number.
func (c converter) findNumber(e ast.Expr) string {
	at, _ := c.info.GetOffsetRange(e.ID())
	return numberPattern.FindString(strings.TrimLeft(string(c.rule[at.Start:]), "- \t\r\n"))
}

var numberPattern = regexp.MustCompile(`^[0-9.][0-9a-zA-Z.]*`)

// literal returns the string, int64, float64 or boolean that e states, or nil. No stored text has the character NUL.
func literal(e ast.Expr) any {
	if e.Kind() != ast.LiteralKind {
		return nil
	}
	switch v := e.AsLiteral().Value().(type) {
	case string:
		if !strings.ContainsRune(v, 0) {
			return v
		}
	case int64, float64, bool:
		return v
	}
	return nil
}

func isAttributes(e ast.Expr) bool { return e.Kind() == ast.IdentKind && e.AsIdent() == "attributes" }

// propertyName returns the property that e reads, as in price, attributes.price or attributes["unit-price"].
func propertyName(e ast.Expr) (name string, ok bool) {
	switch {
	case e.Kind() == ast.IdentKind && !isAttributes(e):
		name = e.AsIdent()
	case e.Kind() == ast.SelectKind && isAttributes(e.AsSelect().Operand()):
		name = e.AsSelect().FieldName()
	case e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.Index && isAttributes(e.AsCall().Args()[0]):
		name, _ = literal(e.AsCall().Args()[1]).(string)
	}
	return name, name != ""
}

func (c converter) refuse(e ast.Expr) error {
	return c.fail(e, `a filter supports only comparisons of a property with a constant (price > 50), lists (plan in ["pro", "team"]), `+
		`"name" in attributes, and the operators &&, || and !`)
}

func (c converter) fail(e ast.Expr, problem string) error {
	at := c.info.GetStartLocation(e.ID())
	return errors.New("line " + strconv.Itoa(at.Line()) + ", column " + strconv.Itoa(at.Column()+1) + ": " + problem)
}
