package convert

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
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

// reading is how cells are read as numbers and times.
type reading struct {
	mark  cells.Mark
	clock cells.Clock
}

func (r *reading) language() (*cel.Env, error) {
	text, anything := []*cel.Type{cel.StringType}, []*cel.Type{cel.DynType}
	return cel.NewEnv(ext.Strings(), cel.OptionalTypes(), ext.Regex(), cel.CrossTypeNumericComparisons(true),
		cel.Function("number", cel.Overload("to_number", anything, cel.DoubleType, cel.UnaryBinding(r.number))),
		cel.Function("round", cel.Overload("round", []*cel.Type{cel.DoubleType, cel.IntType}, cel.DoubleType, cel.BinaryBinding(round))),
		cel.Function("sum", cel.Overload("sum", []*cel.Type{cel.ListType(cel.DynType)}, cel.DoubleType, cel.UnaryBinding(r.sum))),
		cel.Function("id", cel.Overload("to_id", text, cel.StringType, cel.UnaryBinding(mendID))),
		cel.Function("time", cel.Overload("to_time", text, cel.TimestampType, cel.UnaryBinding(r.time))),
		cel.Function("json", cel.Overload("from_json", text, cel.DynType, cel.UnaryBinding(fromJSON))),
	)
}

// decimal also takes a currency beside the number.
func (r *reading) decimal(cell string) (cells.Decimal, error) {
	d, err := cells.ParseDecimal(cell, r.mark)
	if errors.Is(err, cells.ErrNotNumber) {
		d, err = cells.ParseDecimal(strings.Trim(cell, "€£$¥ \u00a0"), r.mark)
	}
	if errors.Is(err, cells.ErrNotNumber) {
		err = fmt.Errorf("%.40q is no number", cell)
	}
	return d, err
}

func (r *reading) number(v ref.Val) ref.Val {
	cell, ok := v.(types.String)
	if !ok {
		return v.ConvertToType(types.DoubleType)
	}
	d, err := r.decimal(string(cell))
	if err != nil {
		return types.WrapErr(err)
	}
	n, err := d.Float()
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Double(n)
}

func (r *reading) sum(list ref.Val) ref.Val {
	var sum types.Double
	for it := list.(traits.Lister).Iterator(); it.HasNext() == types.True; {
		item := r.number(it.Next())
		n, ok := item.(types.Double)
		if !ok {
			return item
		}
		sum += n
	}
	return sum
}

// round goes by the digits that people see: 1.005 is 1.01.
func round(v, digits ref.Val) ref.Val {
	exact, ok := new(big.Rat).SetString(numberText(float64(v.(types.Double))))
	if n := digits.(types.Int); ok && n >= 0 && n <= 9 {
		rounded, _ := strconv.ParseFloat(exact.FloatString(int(n)), 64)
		return types.Double(rounded)
	}
	return types.NewErr("round takes a finite number, and 0 to 9 digits")
}

// mendID undoes what a data frame does to whole numbers, unless that has lost digits.
func mendID(v ref.Val) ref.Val {
	id := tabular.Trim(string(v.(types.String)))
	if i := strings.LastIndexAny(id, ".,"); i > 0 && i <= 15 && strings.Trim(id[:i], "0123456789") == "" && (id[i+1:] == "0" || id[i+1:] == "00") {
		return types.String(id[:i])
	}
	return types.String(id)
}

func (r *reading) time(v ref.Val) ref.Val {
	t, err := r.clock.Parse(tabular.Trim(string(v.(types.String))))
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Timestamp{Time: t}
}

func fromJSON(v ref.Val) ref.Val {
	var value any
	if json.Unmarshal([]byte(v.(types.String)), &value) != nil {
		return types.NewErr("%.40q is no JSON", v)
	}
	return types.DefaultTypeAdapter.NativeToValue(value)
}

// numberText leaves out the digits that only binary fractions have: 3 times 1.1 is 3.3.
func numberText(v float64) string {
	places := 9
	if whole := math.Abs(v); whole >= 1e6 {
		places = max(0, 14-int(math.Log10(whole)))
	}
	text := strconv.FormatFloat(v, 'f', places, 64)
	if places > 0 {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	if point := strings.IndexByte(text, '.'); point >= 0 && len(text)-point == 4 {
		text += "0" // or the point might part thousands
	}
	if text == "-0" {
		return "0"
	}
	return text
}

// cellOf writes a value as a file would have it.
func cellOf(v ref.Val) (string, error) {
	switch v := v.(type) {
	case types.String:
		return string(v), nil
	case types.Double:
		if math.IsNaN(float64(v)) || math.IsInf(float64(v), 0) {
			return "", errors.New("comes to no finite number")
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
	return "", fmt.Errorf("comes to a %s, and no text, number, time, true or false", v.Type().TypeName())
}
