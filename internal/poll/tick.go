package poll

import "time"

// tickGranularity is the common wakeup grid. The intervals of long-running loops should be multiples of it.
const tickGranularity = 250 * time.Millisecond

var processStart = time.Now() //nolint:gochecknoglobals // all loops of the process must share one origin

// Tick returns a channel that receives at the next multiple of interval since the process started. Loops that use Tick
// wake up together, which saves CPU because wakeups are the main cost of an idle process.
func Tick(interval time.Duration) <-chan time.Time {
	return time.After(interval - sinceLastTick(interval))
}

// sinceLastTick returns the time since the last multiple of interval.
func sinceLastTick(interval time.Duration) time.Duration {
	return (time.Since(processStart)%interval + interval) % interval // a test's fake clock can be earlier than processStart
}
