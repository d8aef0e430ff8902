// Package tuningbench measures whether PostgreSQL settings and query rewrites reduce latency. Each experiment compares
// two variants, A and B, on temporary servers.
//
// The load is open-loop. Requests are scheduled at a fixed rate, whether or not earlier requests have completed, and
// latency counts from the scheduled time, which avoids coordinated omission. Each round first measures an empty request
// at the same rate as a baseline (the floor). It then runs A, B, B, A, so that slow drift of the machine affects both
// variants equally.
//
// The experiments are defined in experiments.go, and verdict.go evaluates them.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package tuningbench
