// Package docscmd implements xpd docs, which writes the manual as a static website.
package docscmd
