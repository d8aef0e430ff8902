package convert

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/ext"

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// cellParser parses cells as numbers and times, and implements the custom CEL functions.
type cellParser struct {
	mark  cells.Mark  // the decimal mark
	clock cells.Clock // the time zone and date order

	// These fields describe the current line, and are reset for each line.
	numbers  []string           // cells that the file stores as numbers, and whose text is ambiguous, such as 1.125
	literals map[float64]string // numbers from json() that have more decimal places than arithmetic keeps

	fieldTypes tabular.CellTypes // the type of each field that the target reads
}

func (cp *cellParser) newCELEnv() (*cel.Env, error) {
	text, dynamic := []*cel.Type{cel.StringType}, []*cel.Type{cel.DynType}
	return cel.NewEnv(ext.Strings(), cel.OptionalTypes(), ext.Regex(), cel.CrossTypeNumericComparisons(true),
		cel.Function("number", cel.Overload("to_number", dynamic, cel.DoubleType, cel.UnaryBinding(cp.number))),
		cel.Function("round", cel.Overload("round", []*cel.Type{cel.DoubleType, cel.IntType}, cel.DoubleType, cel.BinaryBinding(round))),
		cel.Function("sum", cel.Overload("sum", []*cel.Type{cel.ListType(cel.DynType)}, cel.DoubleType, cel.UnaryBinding(cp.sum))),
		cel.Function("id", cel.Overload("to_id", text, cel.StringType, cel.UnaryBinding(repairID))),
		cel.Function("time", cel.Overload("to_time", text, cel.TimestampType, cel.UnaryBinding(cp.time))),
		cel.Function("json", cel.Overload("from_json", text, cel.DynType, cel.UnaryBinding(cp.parseJSON))),
		cel.Function(plainString, cel.Overload("to_plain_string", dynamic, cel.StringType, cel.UnaryBinding(formatPlain))),
	)
}

// parseDecimal parses a number, which may have a currency symbol before or after it.
func (cp *cellParser) parseDecimal(cell string) (cells.Decimal, error) {
	if slices.Contains(cp.numbers, cell) {
		return cells.ParseDecimal(cell, cells.Point)
	}
	d, err := cells.ParseDecimal(cell, cp.mark)
	if errors.Is(err, cells.ErrNotNumber) {
		d, err = cells.ParseDecimal(strings.Trim(cell, "€£$¥ \u00a0"), cp.mark)
	}
	if errors.Is(err, cells.ErrNotNumber) {
		err = fmt.Errorf("%.40q is not a number", cell)
	}
	return d, err
}

// number implements the CEL function number, which converts a cell or another value to a double.
func (cp *cellParser) number(v ref.Val) ref.Val {
	cell, ok := v.(types.String)
	if !ok {
		return v.ConvertToType(types.DoubleType)
	}
	d, err := cp.parseDecimal(string(cell))
	if err != nil {
		return types.WrapErr(err)
	}
	n, err := d.Float()
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Double(n)
}

// sum implements the CEL function sum, which converts the items of a list as number does and adds them up.
func (cp *cellParser) sum(list ref.Val) ref.Val {
	var sum types.Double
	for it := list.(traits.Lister).Iterator(); it.HasNext() == types.True; {
		item := cp.number(it.Next())
		n, ok := item.(types.Double)
		if !ok {
			return item
		}
		sum += n
	}
	return sum
}

// round rounds the decimal representation and not the binary value, so 1.005 becomes 1.01.
func round(v, digits ref.Val) ref.Val {
	exact, ok := new(big.Rat).SetString(numberText(float64(v.(types.Double))))
	if n := digits.(types.Int); ok && n >= 0 && n <= 9 {
		rounded, _ := strconv.ParseFloat(exact.FloatString(int(n)), 64)
		return types.Double(rounded)
	}
	return types.NewErr("round requires a finite number and 0 to 9 decimal places")
}

// repairID removes the ".0" that a data frame appends to integer IDs, unless the ID has more than 15 digits and may
// therefore have lost digits.
func repairID(v ref.Val) ref.Val {
	id := tabular.Trim(string(v.(types.String)))
	i := strings.LastIndexAny(id, ".,")
	isExactInteger := i > 0 && i <= 15 && strings.Trim(id[:i], "0123456789") == ""
	if isExactInteger && (id[i+1:] == "0" || id[i+1:] == "00") {
		return types.String(id[:i])
	}
	return types.String(id)
}

// time implements the CEL function time, which parses a cell as a timestamp.
func (cp *cellParser) time(v ref.Val) ref.Val {
	t, err := cp.clock.Parse(tabular.Trim(string(v.(types.String))))
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Timestamp{Time: t}
}

// maxExact is the magnitude from which a double cannot hold every integer.
const maxExact = 1 << 53

// maxJSONValues bounds the values in a cell, because a decoded value takes far more memory than its text.
const maxJSONValues = 500_000

// decodeJSON decodes one JSON value, and keeps its numbers as json.Number.
func decodeJSON(text string) (value any, err error) {
	if len(text) > maxJSONValues && strings.Count(text, ",")+strings.Count(text, "{")+strings.Count(text, "[") > maxJSONValues {
		return nil, fmt.Errorf("the value exceeds the limit on JSON values in a cell (%d): load the column as text", maxJSONValues)
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if d.Decode(&value) != nil || strings.Trim(text[d.InputOffset():], " \t\r\n") != "" {
		return nil, fmt.Errorf("%.40q is not valid JSON", text)
	}
	return value, nil
}

// parseJSON implements the CEL function json, which decodes a cell.
func (cp *cellParser) parseJSON(v ref.Val) ref.Val {
	value, err := decodeJSON(string(v.(types.String)))
	if err != nil {
		return types.WrapErr(err)
	}
	return types.DefaultTypeAdapter.NativeToValue(cp.convertNumbers(value))
}

// convertNumbers replaces each json.Number in a decoded value with the result of convertNumber. It modifies lists and maps in place.
func (cp *cellParser) convertNumbers(value any) any {
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			value[i] = cp.convertNumbers(item)
		}
	case map[string]any:
		for name, member := range value {
			value[name] = cp.convertNumbers(member)
		}
	case json.Number:
		return cp.convertNumber(string(value))
	}
	return value
}

// convertNumber converts a JSON number to a double, so that any two numbers can be multiplied or divided. An integer
// that a double cannot hold is an ID, and keeps its digits as an int, a uint or a string.
func (cp *cellParser) convertNumber(literal string) any {
	v, _ := strconv.ParseFloat(literal, 64) // An overflow gives an infinity, which no column accepts.
	if math.Abs(v) >= maxExact && !strings.ContainsAny(literal, ".eE") {
		if n, err := strconv.ParseInt(literal, 10, 64); err == nil {
			return n
		} else if n, err := strconv.ParseUint(literal, 10, 64); err == nil {
			return n
		}
		return literal
	}
	if len(literal) > 10 || strings.ContainsAny(literal, "eE") { // A shorter literal has fewer decimal places than numberText keeps.
		cp.recordLiteral(v)
	}
	return v
}

// recordLiteral records the full text of a JSON number whose decimal places numberText would drop. It ignores a number
// with more than 15 digits, which are the noise of another program's arithmetic, as in 19.990000000000002.
func (cp *cellParser) recordLiteral(v float64) {
	short, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 15, 64), 64)
	if rounded, _ := strconv.ParseFloat(numberText(v), 64); short != v || rounded == v {
		return
	}
	if cp.literals == nil {
		cp.literals = map[float64]string{}
	}
	cp.literals[v] = strconv.FormatFloat(v, 'f', -1, 64)
}

// plainString is the name of the function that replaces CEL's string(), which writes 14000000 as 1.4e+07.
const plainString = "@string"

// formatPlain implements plainString. It converts v to a string, and writes a double below maxExact without an exponent.
func formatPlain(v ref.Val) ref.Val {
	if n, ok := v.(types.Double); ok && math.Abs(float64(n)) < maxExact {
		return types.String(strconv.FormatFloat(float64(n), 'f', -1, 64))
	}
	return v.ConvertToType(types.StringType)
}

// numberText formats v with at most 9 decimal places and 15 digits. That removes floating-point noise, so 3 * 1.1 is 3.3.
func numberText(v float64) string {
	places := 9
	if magnitude := math.Abs(v); magnitude >= 1e6 {
		places = max(0, 14-int(math.Log10(magnitude)))
	}
	text := strconv.FormatFloat(v, 'f', places, 64)
	if places > 0 {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	if point := strings.IndexByte(text, '.'); point >= 0 && len(text)-point == 4 {
		text += "0" // With three decimals, the point could be read as a thousands separator.
	}
	if text == "-0" {
		return "0"
	}
	return text
}

// formatCell formats a CEL value as the text of a cell.
func formatCell(v ref.Val) (string, error) {
	switch v := v.(type) {
	case types.String:
		return string(v), nil
	case types.Double:
		if math.IsNaN(float64(v)) || math.IsInf(float64(v), 0) {
			return "", errors.New("the result is not a finite number")
		}
		if math.Abs(float64(v)) >= maxExact { // The exponent shows that the last digits are not exact.
			return strconv.FormatFloat(float64(v), 'e', -1, 64), nil
		}
		return numberText(float64(v)), nil
	case types.Int, types.Uint, types.Bool:
		return fmt.Sprint(v.Value()), nil
	case types.Timestamp:
		return v.Format(time.RFC3339Nano), nil
	case types.Null:
		return "", nil
	case *types.Err:
		return "", v
	}
	return "", fmt.Errorf("the result has the type %s, but must be a string, number, timestamp or boolean", v.Type().TypeName())
}
