// Package sites tests a cluster with a standby site, on real processes. It contains only tests, which make sites runs.
package sites
