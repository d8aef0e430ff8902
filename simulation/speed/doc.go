// Package speed measures how fast a cluster on this machine answers, and what bounds it.
// docs/performance.md has the method and the figures.
//
// The caller is another process than the nodes, keeps its connections, and is as light as it can
// be, since it shares their processors. At a given rate, requests come as those of independent
// people do, whether or not earlier ones were answered, and their time counts from when they were
// due. What is compared takes short turns, so that a bad minute of the machine meets all alike.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package speed
