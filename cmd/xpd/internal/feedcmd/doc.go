// Package feedcmd implements xpd feed, which manages scheduled imports from other systems.
package feedcmd
