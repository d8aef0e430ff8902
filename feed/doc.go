// Package feed parses and validates feed definitions. A feed is a scheduled import. Its YAML file specifies where
// another system's data is, how to read it, where to store it, and when.
//
//	source ──files──► convert ──batches──► loader ──► events, assignments, attributes, a table
//	                                          └─────► SQL after the load
//
// Package httpapi serves the feed routes, and package trial tests a feed against a temporary database.
//
// The exported names are for xpd's own use and may change: see docs/reference/compatibility.md.
package feed
