// Package backoff computes exponential backoff: the delay before a retry starts at a first value
// and doubles with each consecutive failure, up to a limit.
//
// The package only does arithmetic, so the client and the pure packages can use it.
package backoff

import "time"

// Next returns the delay that follows the previous delay. After a success, the previous delay is 0.
func Next(previous, first, limit time.Duration) time.Duration {
	return min(max(2*previous, first), limit)
}

// Delay returns the delay after a number of consecutive failures, or 0 if there are none.
func Delay(failures int, first, limit time.Duration) time.Duration {
	var delay time.Duration
	for i := 0; i < failures && delay < limit; i++ {
		delay = Next(delay, first, limit)
	}
	return delay
}
