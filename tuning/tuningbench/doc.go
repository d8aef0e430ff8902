// Package tuningbench measures whether settings of PostgreSQL, and spellings of statements,
// help: two ways of doing the same, A and B, side by side on servers of its own.
//
// Load is open-loop. Requests are due at a fixed rate, whether or not those before them were
// answered, and latency counts from when one was due: a server that stalls does not stop the
// clock. Each round measures an empty request at the same rate, which is the floor, and then
// A B B A, so that a machine that slowly changes treats both alike.
//
// An Experiment is one entry in experiments.go. How it is judged is in verdict.go.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package tuningbench
