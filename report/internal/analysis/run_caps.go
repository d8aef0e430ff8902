package analysis

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
)

// runCaps holds the winsorization caps of a whole run, by metric key. Segments and days use the same caps. With caps of their own, each of
// them would measure another metric, and a small one would often have the cap 0.
type runCaps map[string]Caps

// capRecorder is a Source that adds the caps that it returns to caps.
type capRecorder struct {
	Source

	caps runCaps
}

func (r capRecorder) CountsOpenWindows(m experiment.Metric) bool {
	return countsOpenWindows(r.Source, m)
}

func (r capRecorder) WeighsByExposure(m experiment.Metric) bool { return weighsByExposure(r.Source, m) }

func (r capRecorder) Caps(ctx context.Context, m experiment.Metric, exposed int64) (_ Caps, err error) {
	r.caps[m.Key], err = r.Source.Caps(ctx, m, exposed)
	return r.caps[m.Key], err
}
