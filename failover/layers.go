package failover

import "github.com/xpd-platform/xpd/pgcluster"

// The rules are divided into layers. Each type in this file can use the types above it, but not those below it. A query
// therefore cannot change the state, and the code that maintains a running primary cannot start a failover.

// snapshot is the replicated state (s) together with one node's observations (v) and the timeouts (p). Its methods are
// read-only queries about nodes, their WAL and the sync set.
type snapshot struct {
	s State
	v View
	p Policy
}

// evaluator adds the read-only queries that detect the loss of the primary and choose a candidate.
type evaluator struct{ snapshot }

// draft accumulates the next state and the orders. Its methods do the bookkeeping: they expire absences and pauses,
// drop leaving members, and record what nodes report.
type draft struct {
	evaluator

	orders []pgcluster.Order // The commands to send to the nodes' agents once the next state is durable.
}

// reconciler makes the standbys follow the primary and maintains the set of synchronous standbys (the sync set).
type reconciler struct{ draft }

// decision is one call of Decide. Its methods start operations and advance them through their phases.
type decision struct{ reconciler }

// request is one operator request. Its methods validate the request and return the reason for a refusal.
type request struct{ decision }

func newEvaluator(s State, v View, p Policy) evaluator { return evaluator{snapshot{s: s, v: v, p: p}} }

func newDraft(s State, v View) draft { return draft{evaluator: newEvaluator(s, v, Policy{})} }

func newDecision(s State, v View, p Policy) decision {
	return decision{reconciler{draft{evaluator: newEvaluator(s, v, p)}}}
}

func newRequest(s State, v View, p Policy) request { return request{newDecision(s, v, p)} }
