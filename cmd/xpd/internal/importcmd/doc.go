// Package importcmd implements xpd import, which imports assignments and events from files.
package importcmd
