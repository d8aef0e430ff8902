// Package local implements local evaluation: it assigns treatments inside the application's process, in microseconds.
// Assignments are still sticky. A unit that has a treatment gets the same treatment from this process, from every other
// process and from every node, even after the experiment is edited.
//
//	flags, err := local.New(ctx, c)
//	defer flags.Close(ctx)
//	t, err := flags.Treatment(ctx, user, "checkout")
//	flags.Expose(user, t)
//
// Bucketing depends only on the definitions and the unit. A Client therefore holds the definitions, an SDK lease that
// prevents them from changing without its knowledge, and a filter of the units whose stored assignments differ from
// their bucketing. It sends a request to a node for these units, and for anything else that it cannot evaluate. Local
// assignments are stored shortly afterwards, and other processes cannot see them until then.
// docs/sdks/local-evaluation.md describes the consequences.
//
// The package is separate from package client because it links the targeting rule language.
package local
