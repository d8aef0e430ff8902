// Package world generates the workload of a simulation: the users, their visits and events, and the concurrent edits of
// the experiments.
//
// The package is pure. The same seed, start time and size always produce the same world, regardless of the service's
// responses. Package play runs the world against a real cluster, and package oracle checks the responses.
package world
