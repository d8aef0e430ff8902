package targeting

import (
	"encoding/json"
	"maps"
	"math"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment/internal/sent"
)

// Attributes returns a program's attributes as a node would have them after their way through JSON,
// and false if it would refuse or leave out any. It does not change in, but may return it.
func Attributes(in map[string]any) (map[string]any, bool) {
	if len(in) > sent.MaxAttributes {
		return nil, false
	}
	out, shared := in, true
	for name, v := range in {
		if asItIs(v) {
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
		read, left := sent.Attributes(map[string]json.RawMessage{name: text})
		if len(left) > 0 {
			return nil, false
		}
		delete(out, name) // null is not there
		maps.Copy(out, read)
	}
	return out, true
}

func asItIs(v any) bool {
	switch v := v.(type) {
	case bool, int64:
		return true
	case string:
		return len(v) <= sent.MaxAttributeBytes && utf8.ValidString(v)
	case float64:
		return v != math.Trunc(v) && !math.IsNaN(v) // a whole one is written as an integer
	}
	return false
}
