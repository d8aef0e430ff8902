// Package declarative tests pgctl apply, export, hba and psql on clusters of real processes.
package declarative
