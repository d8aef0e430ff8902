package targeting

import (
	"encoding/json"
	"maps"
	"math"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
)

// Attributes normalizes an application's attributes to the values that a node would decode from their JSON form. It
// returns false if a node would reject or drop any of them, together with the attributes that a node would keep. It does
// not modify the map in, but may return that map.
func Attributes(in map[string]any) (map[string]any, bool) {
	if len(in) > clientinput.MaxAttributes {
		return nil, false
	}
	out, shared, valid := in, true, true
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
		delete(out, name) // A null attribute counts as absent.
		text, err := json.Marshal(v)
		if err != nil {
			valid = false
			continue
		}
		decoded, dropped := clientinput.Attributes(map[string]json.RawMessage{name: text})
		valid = valid && len(dropped) == 0
		maps.Copy(out, decoded)
	}
	return out, valid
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
