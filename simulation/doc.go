// Package simulation puts a running cluster under load from simulated users, injects faults (called disturbances), and
// verifies the cluster's guarantees.
//
// The load is open-loop: requests follow a seeded schedule regardless of earlier responses, and latency is measured
// from the scheduled time. A slow response therefore neither delays nor hides other requests. A stream of empty
// requests at the same rate measures the noise floor, which is needed to interpret latencies on a shared machine.
//
// The test oracle is an in-memory journal of all acknowledged writes. At the end, the journal is compared with the
// tables of the primary and of each synchronous standby, which are read with SQL and not through the service under
// test. No acknowledged write may be missing or different, and no response may contradict an earlier response.
package simulation
