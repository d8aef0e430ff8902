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
//
// # Feature flags
//
// This package has the definitions and the evaluation of feature flags:
//
//	feature_flag.go             a flag's definition, its validation and its changes
//	feature_flag_checks.go      checks against other definitions, warnings, and the need for approval
//	feature_flag_index.go       compiling flags, and linking them with their experiments
//	feature_flag_evaluation.go  the value that a unit gets, and the reason
//	feature_flag_order.go       the order of a flag's rules and experiments
//	feature_flag_holds.go       the value for a unit whose treatment was taken away to prevent harm
//	feature_flag_revert.go      the units that a reverted experiment holds
//	feature_flag_shipping.go    turning a shipped treatment into a flag's rule
//	feature_flag_status.go      a flag's usage, staleness and proposed change
//	feature_flag_older_sdks.go  the form in which older SDKs receive flags
//	flag.go                     the names that OpenFeature can evaluate: feature flags, experiments and parameters
//
// The other parts are in these places, relative to the repository's root:
//
//	experiment/flags                       OpenFeature's contexts, reasons and errors
//	experiment/internal/impact             the flags that a change affects, and the rights and approvals that it needs
//	experiment/internal/flagtest           random definitions for property tests
//	experiment/pgstore/internal/flagstore  storing flags, their history, proposals and usage
//	experiment/pgstore/flag*.go            evaluation with stored data, kill switch periods and positions of experiments
//	experiment/httpapi/flags.go            the HTTP API, whose JSON types are in experiment/wire
//	experiment/ofrep                       the OpenFeature Remote Evaluation Protocol
//	internal/flagusage                     collecting the keys of evaluated flags
//	internal/flagoutbox                    queuing changes for notifications
//	console/internal/flags                 the console's pages
package experiment
