// Package clientinput parses the JSON that clients send about a unit: its ID, attributes and properties. The API routes,
// imports and OpenFeature share this package, so that they all accept the same input.
package clientinput

import (
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// DroppedFields lists the invalid parts of a request that were dropped without failing the request.
type DroppedFields []*experiment.InvalidError

// Warnings returns one warning for each dropped part.
func (dropped DroppedFields) Warnings() []string {
	const maxFieldBytes = 100 // limits the field name, which the client chooses
	var out []string
	for _, e := range dropped {
		out = append(out, strings.ToValidUTF8(e.Field[:min(len(e.Field), maxFieldBytes)], "")+": is ignored: "+e.Reason)
	}
	return out
}
