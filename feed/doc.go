// Package feed says what a feed is: a file that names where another system's data is, how to read
// it, where it goes, and when.
//
//	source ──files──► convert ──parts──► loader ──► events, assignments, attributes, a table
//	                                        └─────► SQL after the load
//
// httpapi serves how feeds stand, and trial runs one against a temporary database.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package feed
