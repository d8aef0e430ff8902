// Package samplesize serves the sample size calculator.
package samplesize

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the route of the sample size calculator.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET power": servePower,
	}
}
