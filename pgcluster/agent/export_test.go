package agent

import "time"

// WaitPatiently has the end of a primary wait for what it waits for, however busy the machine is.
func WaitPatiently(o *Options) {
	o.limits = limits{drain: time.Minute, handOver: time.Minute, freeze: time.Minute}
}

// LookUpBy has the names of hosts looked up by f.
func LookUpBy(o *Options, f lookupFunc) { o.lookup = f }
