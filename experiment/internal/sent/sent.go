// Package sent reads the JSON that shops send about a unit: its id, attributes and properties.
// Routes, imports and OpenFeature share it, so that one of them never takes what another refuses.
package sent

import (
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// LeftOut are the parts of a request that cannot be taken, and cost no more than themselves.
type LeftOut []*experiment.InvalidError

// Warnings tells of each part.
func (left LeftOut) Warnings() []string {
	const longest = 100 // of a field, whose name the caller chose
	var out []string
	for _, e := range left {
		out = append(out, strings.ToValidUTF8(e.Field[:min(len(e.Field), longest)], "")+": is left out: "+e.Reason)
	}
	return out
}
