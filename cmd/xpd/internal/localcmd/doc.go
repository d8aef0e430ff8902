// Package localcmd implements xpd local, which runs a whole cluster on one machine.
package localcmd
