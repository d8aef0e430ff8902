// Package loader keeps the feeds in PostgreSQL, and runs them on one node.
//
//	feed         its file, and how it stands
//	feed_file    each file that it has met, and how many of its parts are stored
//	feed_reject  lines that were left out
//	feeds._after up to which load its SQL has run
//
// A part is stored in the transaction that raises feed_file.parts from its number to the next. So
// whoever runs a feed, after whatever death, finds what is left to do in these tables, and two that
// run it at once cannot both store a part. The same holds for the SQL after the load, with a count
// of its own, since it runs in a session of another role.
package loader
