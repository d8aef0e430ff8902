package local

import "time"

// Hurried returns o with a lease renewal interval that is short enough for tests, but too short for a real cluster.
func Hurried(o Options) Options {
	o.renewInterval = 40 * time.Millisecond
	return o
}
