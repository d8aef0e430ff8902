// Package accesscmd implements the xpd commands for access control: token, person and certs.
package accesscmd
