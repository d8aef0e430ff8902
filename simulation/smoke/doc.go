// Package smoke contains the end-to-end failover test of make test. make test-cluster runs the same
// test again with the race detector, which then also instruments the daemon.
package smoke
