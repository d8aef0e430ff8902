// Package exitcode defines pgctl's exit codes, and the error that carries an exit code to main.
package exitcode
