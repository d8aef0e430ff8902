// Package oracle is the test oracle for the simulation in package play. It checks the responses that the simulated
// users received.
//
// The oracle is independent of the assignment logic in package experiment: it implements the documented rules, knows no
// salt and computes no hash. A unit's responses must be consistent with each other, with the edits of the experiments,
// and with the rows that are stored at the end. Treatment shares must match the weights and runs must be independent,
// within a bounded statistical error. Reports must match a naive computation from the events.
package oracle
