package cells

import (
	"encoding/json"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/tabular"
)

// ParseProperty returns the value of an event property in a trimmed cell: a string, a bool, an int64 or a float64. A typed cell keeps
// its type. An untyped cell is a number only if that number prints as the cell, so 2.10 and 007 are strings. An untyped boolean may
// have any case, because spreadsheets write TRUE and pandas writes True.
func ParseProperty(cell string, cellType tabular.CellType) any {
	switch cellType {
	case tabular.TypeText:
	case tabular.TypeNumber:
		return parseTypedNumber(cell)
	case tabular.TypeBoolean:
		if value, err := strconv.ParseBool(cell); err == nil {
			return value
		}
	case tabular.TypeJSON:
		var text string
		if json.Unmarshal([]byte(cell), &text) == nil && cell != "null" {
			return text
		} else if json.Valid([]byte(cell)) {
			return ParseProperty(cell, tabular.TypeOfJSON(cell))
		}
	case tabular.Untyped:
		if strings.EqualFold(cell, "true") || strings.EqualFold(cell, "false") {
			return strings.EqualFold(cell, "true")
		}
		if !property.IsLiteral(cell) {
			break
		}
		if value := ParseProperty(cell, tabular.TypeOfJSON(cell)); property.Format(value) == cell {
			return value
		}
	}
	return cell
}

// parseTypedNumber returns an int64 or a float64. An infinity stays a string, and so does an integer beyond 64 bits, which is probably an ID.
func parseTypedNumber(cell string) any {
	if n, err := strconv.ParseInt(cell, 10, 64); err == nil {
		return n
	}
	if v, err := strconv.ParseFloat(cell, 64); err == nil && !math.IsInf(v, 0) && strings.ContainsAny(cell, ".eE") {
		return v
	}
	return cell
}

// commaNumber matches a number with a decimal comma, or with points between its thousands. Four groups without a comma do not match,
// because they are more often an IP address.
var commaNumber = regexp.MustCompile(`^-?((0|[1-9]\d*|[1-9]\d{0,2}(\.\d{3})+),\d+|[1-9]\d{0,2}(\.\d{3}){1,2})$`)

// UseDecimalPoint returns an untyped cell of a file with the given decimal mark as a file with decimal points would have the cell. With
// Comma, 1.200,5 becomes 1200.5. Cells that are no numbers in the file's notation, such as the version 2.10, do not change.
func UseDecimalPoint(cell string, mark Mark) string {
	if mark != Comma || !commaNumber.MatchString(cell) {
		return cell
	}
	return strings.Replace(strings.ReplaceAll(cell, ".", ""), ",", ".", 1)
}

// SpellProperty returns an untyped cell whose property value equals that of the given cell, in a file with the given decimal mark.
func SpellProperty(cell string, cellType tabular.CellType, mark Mark) string {
	if cellType == tabular.Untyped || cellType == tabular.TypeText {
		return cell
	}
	value := ParseProperty(cell, cellType)
	text := property.Format(value)
	if _, isFloat := value.(float64); isFloat && UseDecimalPoint(text, mark) != text {
		return strings.Replace(text, ".", ",", 1)
	}
	return text
}
