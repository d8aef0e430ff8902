package snippets

import (
	"encoding/json"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// Flag is the feature flag that a program evaluates.
type Flag struct{ experiment.FlagStatus }

// Fallback returns a literal for the case that xpd is unreachable: the flag's default value, or an empty value for a JSON flag. The
// language is go, python or json.
func (f Flag) Fallback(language string) string {
	text, _ := json.Marshal(f.Default) // A stored value always marshals. The escapes keep a string from ending a script element.
	switch literal := string(text); {
	case f.Type == experiment.FlagJSON && language == "go":
		return "nil"
	case f.Type == experiment.FlagJSON && strings.HasPrefix(literal, "["):
		return "[]"
	case f.Type == experiment.FlagJSON:
		return "{}"
	case f.Type == experiment.FlagBoolean && language == "python":
		return strings.ToUpper(literal[:1]) + literal[1:]
	default:
		return literal
	}
}
