// Package modelstore keeps models in PostgreSQL, trains them, and answers from them.
//
//	any node     Store    writes settings and wishes into the model's row, and item_rule
//	one node     Trainer  reads events on a standby, writes model_part, then names these parts in the row
//	every node   Server   loads what the rows name, and remembers the latest deeds of units that ask
//
// The row, a recommend.State, is the only thing that decides. A training notes its id there when it
// begins, and writes nothing once another one stands there: so one that has outlived its primary
// is harmless, and a model is never seen in half.
//
// Until there is a model, nothing here asks the database but when the definitions change, which
// making a model does.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package modelstore
