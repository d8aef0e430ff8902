// Package recommend implements item recommendations. It learns from users' interactions with items, which the API calls
// Deeds. It knows nothing about experiments: a treatment names a model, and the application queries that model.
//
//	Deeds of each user → Gatherer → Data → Train → Model ┐
//	                  the Deeds of one unit, the rules   ┴→ Model.Recommend
//
// A Model contains no data about individual users. A unit's preferences are computed from its Deeds on every request.
// New interactions therefore count without retraining, and erasing a unit leaves nothing behind.
//
// The package does no I/O and reads no clock. Its API is for xpd's own use and may change: see
// docs/reference/compatibility.md.
package recommend
