// Package connectcmd implements the pgctl commands for client connections: dsn, psql and pools.
package connectcmd
