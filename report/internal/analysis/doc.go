// Package analysis turns counts and sums into results: it compares the treatments, checks for sample ratio mismatch,
// and determines the verdicts. The entry point is Design.Fill. The package contains no SQL, and gets its aggregates
// from a Source.
package analysis
