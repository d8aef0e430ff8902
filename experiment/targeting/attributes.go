package targeting

import (
	"encoding/json"
	"maps"
	"math"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
)

// Attributes normalizes an application's attributes to the values that a node would decode from their JSON form. It
// returns false if a node would reject or drop any of them. It does not modify the map in, but may return that map.
func Attributes(in map[string]any) (map[string]any, bool) {
	if len(in) > clientinput.MaxAttributes {
		return nil, false
	}
	out, shared := in, true
	for name, v := range in {
		if survivesJSON(v) {
			continue
		}
		if shared {
			out, shared = maps.Clone(in), false
		}
		if n, ok := v.(int); ok {
			out[name] = int64(n)
			continue
		}
		text, err := json.Marshal(v)
		if err != nil {
			return nil, false
		}
		decoded, dropped := clientinput.Attributes(map[string]json.RawMessage{name: text})
		if len(dropped) > 0 {
			return nil, false
		}
		delete(out, name) // A null attribute counts as absent.
		maps.Copy(out, decoded)
	}
	return out, true
}

// survivesJSON reports whether a JSON round trip leaves v unchanged.
func survivesJSON(v any) bool {
	switch v := v.(type) {
	case bool, int64:
		return true
	case string:
		return len(v) <= clientinput.MaxAttributeBytes && utf8.ValidString(v)
	case float64:
		return v != math.Trunc(v) && !math.IsNaN(v) // A float without a fraction is encoded as an integer.
	}
	return false
}
