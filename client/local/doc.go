// Package local decides about treatments in the shop's own process, in microseconds, and they still
// stay for good: a unit that has a treatment gets that one, here, in every other process and at
// every node, whatever is edited.
//
//	shop, err := local.New(ctx, c)
//	defer shop.Close(ctx)
//	t, err := shop.Treatment(ctx, user, "checkout")
//	shop.Expose(user, t)
//
// A draw follows from the definitions and the unit. So a Client has the definitions, with a lease
// that keeps them from being changed behind its back, and a filter of the units for which something
// else is stored. It asks a node about those, and about whatever else it cannot know. What it has
// decided is stored a moment later, and no other process knows of it before: docs/local.md says
// what follows from that.
//
// It is apart from package client as it links the language of rules.
package local
