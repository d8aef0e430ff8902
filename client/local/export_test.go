package local

import "time"

// Hurried returns o for a Client that renews more often than is good for a real cluster.
func Hurried(o Options) Options {
	o.renewInterval = 40 * time.Millisecond
	return o
}
