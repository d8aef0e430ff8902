// Package loader stores feeds (scheduled imports) in PostgreSQL and runs them on the primary's node. It uses these tables:
//
//	feed                each feed's definition and state
//	feed_file           each file that a feed has found, and the number of its stored parts
//	feed_reject         rejected lines
//	feed_cursor         how far a feed has read its SQL query
//	feed_seen_row       the hashes of the rows in a query's overlap, which the next run reads again and skips
//	feeds._after        the last load for which a feed's post-load SQL has run
//	feeds._snapshot_ID  the staging table of a snapshot feed, whose files hold the full content of a table
//
// Each part (a batch of lines) is stored exactly once, in the transaction that increments feed_file.parts. After a
// crash, any node can therefore find the remaining work in these tables, and two concurrent runs cannot both store a
// part. The post-load SQL has the same guarantee. It has its own counter because it runs in a session of another role.
package loader
