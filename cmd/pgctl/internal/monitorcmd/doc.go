// Package monitorcmd implements the pgctl commands for monitoring and diagnosis: status, why, doctor, top, history,
// audit and notify.
package monitorcmd
