// Package analysis turns counts and sums into results: it compares the treatments, checks the
// split and decides what is better. It begins at Fill, and knows no SQL: a Source has the figures.
package analysis
