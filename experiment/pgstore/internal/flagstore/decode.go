package flagstore

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// decodeCache has decoded definitions by their JSON text. A nil cache stores nothing.
type decodeCache map[string]experiment.FlagDefinition

type decodedKey struct{}

// WithDecodeCache returns a context in which ReadAll decodes each definition only once, for a transaction that reads all flags after
// each of many changes. Only one goroutine may use the context.
func WithDecodeCache(ctx context.Context) context.Context {
	return context.WithValue(ctx, decodedKey{}, decodeCache{})
}

func (c decodeCache) decode(text string) (experiment.FlagDefinition, error) {
	d, isCached := c[text]
	if !isCached {
		if err := json.Unmarshal([]byte(text), &d); err != nil || c == nil {
			return d, err
		}
		c[text] = d
	}
	d.Rules = slices.Clone(d.Rules)
	return d, nil
}
