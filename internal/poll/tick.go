package poll

import "time"

// beat is what the intervals of loops that never end should be multiples of.
const beat = 250 * time.Millisecond

var began = time.Now() //nolint:gochecknoglobals // one beat for the whole process is the point

// Tick returns a channel that receives at the next multiple of interval since the process began.
// Loops that wait so wake together, and it is waking that costs an idle process its time, not what
// it then does.
func Tick(interval time.Duration) <-chan time.Time { return time.After(interval - into(interval)) }

// into returns how long ago the last multiple of interval was.
func into(interval time.Duration) time.Duration {
	return (time.Since(began)%interval + interval) % interval // the clock of a test may be behind
}
