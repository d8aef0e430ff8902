// Package recommend says which items to show to whom. It learns from what people did with items,
// and knows nothing of experiments: a treatment names a model, and the shop asks that one.
//
//	Deeds of each person → Gatherer → Data → Train → Model ┐
//	                      the Deeds of one unit, the rules ┴→ Model.Recommend
//
// A Model holds nothing about any person. A unit's taste is worked out from its Deeds whenever
// it asks, so what it does counts without a training, and erasing it leaves nothing behind.
//
// It does no I/O and reads no clock. Its names are for xpd's own use and may change: see
// docs/compatibility.md.
package recommend
