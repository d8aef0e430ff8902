// Package archivecmd implements the xpd commands that remove old events from the database: archive and retention.
package archivecmd
