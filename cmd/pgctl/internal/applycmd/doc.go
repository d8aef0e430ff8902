// Package applycmd implements the pgctl commands for declarative configuration: apply, export and hba.
package applycmd
