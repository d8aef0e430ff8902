package yamlfile

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	// decimalNumber matches the numbers that JSON can write with the same digits, and .5 and 5. too.
	decimalNumber = regexp.MustCompile(`^-?((0|[1-9]\d*)(\.\d*)?|\.\d+)([eE][-+]?\d+)?$`)
	// bareExponent matches text such as the abbreviated hash 12e345. Programs write an exponent with a sign.
	bareExponent = regexp.MustCompile(`^-?\d+[eE]\d+$`)
	// customaryNumber matches further ways in which people write quantities: 10_000, 1e6 and +0.5.
	customaryNumber = regexp.MustCompile(`^(-?[1-9]\d{0,2}(_\d{3})+(\.\d+)?|-?[1-9][eE]\d\d?|\+(0|[1-9]\d*)\.\d+)$`)
)

// checkNumber returns an *Error for a number that may be meant as text, and whose characters would be lost: a postal code such
// as 01234, a telephone number such as +4930123, or a code such as 0x1F, 2027_01 or 12e34.
func checkNumber(n *yaml.Node) error {
	if decimalNumber.MatchString(n.Value) && !bareExponent.MatchString(n.Value) || customaryNumber.MatchString(n.Value) {
		return nil
	}
	digits := strings.ReplaceAll(n.Value, "_", "")
	if decimal, err := strconv.ParseFloat(digits, 64); err == nil {
		digits = strconv.FormatFloat(decimal, 'f', -1, 64)
	} else if whole, err := strconv.ParseInt(digits, 0, 64); err == nil {
		digits = strconv.FormatInt(whole, 10)
	} else {
		return nil // The conversion reports a number that is too large or not finite.
	}
	return &Error{n.Line, fmt.Errorf("the value %s is ambiguous: write %[1]q for the text, or %s for the number", n.Value, digits), true}
}

// checkComma returns an *Error if a key in braces has no value. Such a key is the rest of a text with a comma, as in {price: 9,99}.
func checkComma(mapping, key, value *yaml.Node) error {
	if mapping.Style&yaml.FlowStyle == 0 || value.ShortTag() != "!!null" || value.Value != "" {
		return nil
	}
	return &Error{key.Line, fmt.Errorf("%s is empty: enter a value, or put text that contains a comma in quotes", key.Value), true}
}

// checkComment returns an *Error if a field has no value because its text starts with #, as in color: #fff.
func checkComment(key, value *yaml.Node) error {
	comment := key.LineComment + value.LineComment
	if value.ShortTag() != "!!null" || value.Value != "" || len(comment) < 2 || strings.ContainsAny(comment[1:2], " \t#") {
		return nil
	}
	return &Error{key.Line, fmt.Errorf("YAML reads %s as a comment: put the value in quotes, or put a space after the # of a comment", comment), true}
}
