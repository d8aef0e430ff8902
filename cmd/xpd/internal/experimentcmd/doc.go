// Package experimentcmd implements xpd experiment, which manages experiments, and xpd lease, which manages SDK leases.
package experimentcmd
