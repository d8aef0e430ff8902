package agent

import "time"

// UseLongStopTimeouts raises the timeouts for stopping a primary, so that they do not expire on a busy machine.
func UseLongStopTimeouts(o *Options) {
	o.limits = limits{drain: time.Minute, handOver: time.Minute, freeze: time.Minute}
}

// SetLookup makes the agent resolve host names with f.
func SetLookup(o *Options, f lookupFunc) { o.lookup = f }
