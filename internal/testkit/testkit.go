// Package testkit has the helpers that most tests need: checks for errors, waits for events, and public data sets.
package testkit

import "testing"

// NoError ends the test if err is not nil.
func NoError(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// Must returns a function that returns v, or ends the test if err is not nil. Go passes the results of a call only as the whole
// list of arguments, so the test comes second:
//
//	file := testkit.Must(os.Open(path))(t)
func Must[T any](v T, err error) func(testing.TB) T {
	return func(tb testing.TB) T {
		tb.Helper()
		NoError(tb, err)
		return v
	}
}
