// Package applycmd implements the xpd commands for definition files: apply, validate and export.
package applycmd
