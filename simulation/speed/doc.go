// Package speed benchmarks the latency and throughput of a local cluster, and identifies the bottlenecks.
// docs/internals/benchmarks/requests.md describes the method and the results.
//
// The load generator runs in a different process than the nodes but shares their CPUs, so it is minimal and uses
// persistent connections. Fixed-rate loads are open-loop with Poisson arrivals, and latency is measured from each
// request's scheduled time. Compared services run in short alternating turns, so that noise on the machine affects all
// of them equally.
//
// The package's API is for xpd's own use and may change; see docs/reference/compatibility.md.
package speed
