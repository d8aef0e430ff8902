package failover

import "github.com/xpd-platform/xpd/pgcluster"

// The rules stand in layers. Each may use those above it in this file, and knows nothing
// of those below: a question cannot change anything, and what keeps others in step with an
// open primary cannot begin to replace it.

// situation is what was agreed on and what one node sees of the others. Its methods are
// questions about nodes, their WAL and the sync set, and change nothing.
type situation struct {
	s State
	v View
	p Policy
}

// succession answers whether the primary is lost, and which node could take its place.
type succession struct{ situation }

// draft is the next state and the orders so far. Its methods write to them, and keep the
// books: absences and pauses that end, members that leave, what nodes say of themselves.
type draft struct {
	succession

	orders []pgcluster.Order
}

// upkeep has standbys follow an open primary, and commits wait for those that do.
type upkeep struct{ draft }

// decision is one run of Decide: it begins operations, and takes them from phase to phase.
type decision struct{ upkeep }

// request is something that people ask for. Its methods say why it is refused.
type request struct{ decision }

func look(s State, v View, p Policy) succession { return succession{situation{s: s, v: v, p: p}} }

func edit(s State, v View) draft { return draft{succession: look(s, v, Policy{})} }

func decide(s State, v View, p Policy) decision {
	return decision{upkeep{draft{succession: look(s, v, p)}}}
}

func ask(s State, v View, p Policy) request { return request{decide(s, v, p)} }
