package convert

import (
	"context"

	"github.com/xpd-platform/xpd/tabular"
)

// maxPartBytes ends a part of large lines early. A part of 5,000 ordinary lines is far smaller.
const maxPartBytes = 20 << 20

// estimateSize estimates the memory that a line occupies. A retried reject counts as 0, because all retried rejects
// must be in one part.
func (l Line) estimateSize() int {
	if !l.Shape.Met.IsZero() {
		return 0
	}
	return tabular.Row{Raw: l.Raw, Fields: l.Cells}.Size()
}

// reserveSample reports whether the sample of rejects has room for a line, and counts the line if so.
func (p *Plan) reserveSample(l Line) bool {
	if len(p.Sample) >= sampleRejects || p.sampleBytes > maxPartBytes {
		return false
	}
	p.sampleBytes += l.estimateSize()
	return true
}

// SetContext makes the readers stop when ctx ends, also in the middle of a line, until restore is
// called. Survey and Parts do this by themselves, and Count does not.
func (c *Converter) SetContext(ctx context.Context) (restore func()) {
	previous := c.canceled
	c.canceled = ctx.Err
	return func() { c.canceled = previous }
}
