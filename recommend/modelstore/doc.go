// Package modelstore stores recommendation models in PostgreSQL, trains them, and serves recommendations.
//
//	any node     Store    writes settings and training requests to the model's row, and rules to item_rule
//	one node     Trainer  reads events on a standby, writes model_part, then references the parts in the row
//	every node   Server   loads the versions that the rows reference, and caches units' recent interactions
//
// The model's row, a recommend.State, is the single source of truth. A training records its ID in the row when it
// starts, and writes nothing once the row has a different ID. A training that outlives its primary is therefore
// harmless, and a partly written model is never served.
//
// While no model exists, the package queries the database only when the experiment definitions change. Creating a model
// counts as such a change.
//
// The package's API is for xpd's own use and may change: see docs/reference/compatibility.md.
package modelstore
