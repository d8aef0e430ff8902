// Package play runs a simulation against a real cluster. Simulated users call the HTTP API of every node while
// experiments are edited. If the simulation owns the cluster, it also injects node faults. Package world generates the
// actions, and package oracle checks the responses.
package play
