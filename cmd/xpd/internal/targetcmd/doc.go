// Package targetcmd implements the xpd commands for targeting: layer, domain and segment.
package targetcmd
