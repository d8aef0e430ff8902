package clihelp

import (
	"reflect"
	"regexp"

	"github.com/alecthomas/kong"
)

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d[\d_]*)$`)

// decimalIntegers makes all integer flags and arguments read 010 as ten, where kong would read an octal number. The explicit
// prefixes 0x, 0o and 0b keep their meaning.
func decimalIntegers() []kong.Option {
	defaults := kong.NewRegistry().RegisterDefaults()
	var options []kong.Option
	for _, zero := range []any{0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0)} {
		typ := reflect.TypeOf(zero)
		options = append(options, kong.KindMapper(typ.Kind(), kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
			if text, ok := ctx.Scan.Peek().Value.(string); ok && leadingZeros.MatchString(text) {
				ctx.Scan.PushTyped(leadingZeros.ReplaceAllString(text, "$1$2"), ctx.Scan.Pop().Type)
			}
			return defaults.ForType(typ).Decode(ctx, target)
		})))
	}
	return options
}
