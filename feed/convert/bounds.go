package convert

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/tabular"
)

// maxPartBytes is the size at which a part (a batch of lines) ends before it has its full number of lines. A part of
// 5,000 ordinary lines is far smaller.
const maxPartBytes = 20 << 20

// estimateSize estimates the memory that a line occupies. A rejected line that is being retried (Shape.Met is set)
// counts as 0, because all retried lines must be in one part.
func (l Line) estimateSize() int {
	if !l.Shape.Met.IsZero() {
		return 0
	}
	return tabular.Row{Raw: l.Raw, Fields: l.Cells}.Size()
}

// estimateSize is like Line.estimateSize, for the sum of an order's lines. Decoding about doubles the size of the
// properties, and each time of the history can become an event.
func (l *orderLine) estimateSize() int {
	if isRetried := l.load != (time.Time{}).UnixMicro(); isRetried {
		return 0
	}
	return 2*len(l.properties) + 256*len(l.history)
}

// reserveSample reports whether Plan.Sample can take another rejected line. If so, it adds the line's size to sampleBytes.
func (p *Plan) reserveSample(l Line) bool {
	if len(p.Sample) >= sampleRejects || p.sampleBytes > maxPartBytes {
		return false
	}
	p.sampleBytes += l.estimateSize()
	return true
}

// SetContext makes the Converter stop reading when ctx ends, even in the middle of a line, until restore is called.
// Survey (the validation pass) and Plan.Parts call SetContext themselves. A caller of Count has to call it first.
func (c *Converter) SetContext(ctx context.Context) (restore func()) {
	previous := c.canceled
	c.canceled = ctx.Err
	return func() { c.canceled = previous }
}
