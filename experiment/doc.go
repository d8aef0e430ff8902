// Package experiment defines experiments and their life cycle, and decides which treatment a unit gets.
//
// The package is pure: definitions, stored assignments and the time are arguments, and results depend on nothing else.
// Two nodes with the same definitions and assignments therefore make the same decision. A unit whose assignments are
// lost gets the same treatment again, as long as the experiment has not changed.
//
// A Layer divides its units into SlotCount slots. Experiments in one layer own disjoint slots, so they are mutually
// exclusive. Each layer has its own salt, so experiments in different layers overlap independently. Within an
// experiment, the salt of the run selects the treatment, which makes the treatment independent of the slots and of
// other runs.
//
// An assignment is written once and is sticky: it takes precedence over every change of weights, slots and schedule
// until the experiment is stopped.
package experiment
