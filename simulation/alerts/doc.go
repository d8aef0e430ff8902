// Package alerts holds the shipped alert rules against Debian's Prometheus, with a cluster of
// real processes behind it. It has tests only.
package alerts
