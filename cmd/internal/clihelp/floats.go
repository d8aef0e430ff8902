package clihelp

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/tabular/cells"
)

// CheckUnambiguous returns an error for a number such as 6.000, whose point may be a decimal mark or a thousands separator.
func CheckUnambiguous(text string) error {
	number := strings.TrimPrefix(strings.TrimSpace(text), "+")
	if cells.Disambiguate(number) == number {
		return nil
	}
	decimal := cells.Disambiguate(strings.TrimSuffix(strings.TrimRight(number, "0"), "."))
	return fmt.Errorf("%s is ambiguous: enter %s or %s", text, strings.ReplaceAll(number, ".", ""), decimal)
}

// unambiguousFloats makes all floating-point flags and arguments refuse an ambiguous number.
func unambiguousFloats() kong.Option {
	parse := kong.NewRegistry().RegisterDefaults().ForType(reflect.TypeFor[float64]())
	return kong.TypeMapper(reflect.TypeFor[float64](), kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		if text, ok := ctx.Scan.Peek().Value.(string); ok {
			if err := CheckUnambiguous(text); err != nil {
				return err
			}
		}
		return parse.Decode(ctx, target)
	}))
}
