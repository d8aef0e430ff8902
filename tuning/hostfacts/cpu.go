package hostfacts

import (
	"strconv"
	"strings"
)

// Ticks is the host's cumulative idle and total CPU time since boot, in the clock ticks of /proc/stat.
type Ticks struct{ idle, total int64 }

// ReadTicks returns this host's CPU time, or the zero value if /proc/stat is unavailable.
func ReadTicks() Ticks { return parseTicks(readText("/", "proc/stat")) }

func parseTicks(stat string) Ticks {
	line, _, _ := strings.Cut(stat, "\n")
	fields := strings.Fields(strings.TrimPrefix(line, "cpu"))
	var t Ticks
	for i, f := range fields[:min(len(fields), 8)] { // The remaining fields are guest time, which user time already includes.
		n, _ := strconv.ParseInt(f, 10, 64)
		if t.total += n; i == 3 || i == 4 { // idle and iowait
			t.idle += n
		}
	}
	return t
}

// BusySince returns the CPU utilization since before, from 0 to 1.
func (t Ticks) BusySince(before Ticks) float64 {
	if t.total <= before.total {
		return 0
	}
	return min(1, max(0, 1-float64(t.idle-before.idle)/float64(t.total-before.total)))
}
