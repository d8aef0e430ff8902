package failover

import (
	"time"

	"github.com/xpd-platform/xpd/internal/backoff"
)

const (
	seriesResetFactor = 10              // A series of failovers ends after no failover has occurred for this many cooldowns.
	shortEpoch        = 5 * time.Second // An epoch that ends sooner counts as short-lived.
	maxShortEpochs    = 4               // A certainly dead primary is replaced without a cooldown for this many short-lived epochs in a row.
)

// cooldown returns how much longer the failover for loss f must wait because of recent failovers. The cooldown keeps a
// transient fault, such as a flapping link, from moving the primary again and again. The first failover starts
// immediately, and the wait since the previous failover doubles with each further one. A quiet period, proportional to
// the current wait, resets the series, so unrelated failovers do not wait.
//
// A primary that is certainly dead is replaced immediately, unless several primaries in a row were short-lived. In that
// case, the same cause would probably kill the next primary too.
func (d *evaluator) cooldown(f primaryLoss) time.Duration {
	opened := d.v.Opened
	if len(opened) == 0 {
		return 0
	}
	level := 0
	for i, at := range opened {
		if i > 0 && d.seriesEnded(level, at-opened[i-1], f) {
			level = 0
		}
		level++
	}
	since := d.v.Now - opened[len(opened)-1]
	if d.seriesEnded(level, since, f) {
		return 0
	}
	if f.certain {
		level -= maxShortEpochs
	}
	return max(0, d.p.cooldown(level)-since)
}

// seriesEnded reports whether a period of length quiet without failovers ends the series. The argument level is the
// number of failovers in the series, and f is the loss of the primary that would cause the next failover.
func (d *evaluator) seriesEnded(level int, quiet time.Duration, f primaryLoss) bool {
	limit := seriesResetFactor * d.p.cooldown(level)
	if f.certain {
		limit = max(shortEpoch, seriesResetFactor*d.p.cooldown(level-maxShortEpochs))
	}
	return quiet >= limit
}

// cooldown returns the wait after level consecutive failovers.
func (p Policy) cooldown(level int) time.Duration {
	return backoff.Delay(level, p.Cooldown, p.CooldownMax)
}
