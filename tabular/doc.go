// Package tabular reads the rows of a table from the files in which people keep
// one: text with any usual separator, encoding and line ends, JSON, XML,
// Parquet, workbooks, and all of them compressed. What a file is it sees from its
// content, never from its name. The header is the first row that has the columns
// which the caller looks for, so that titles above it do no harm.
//
// It holds a few rows at a time whatever the size of the file, but for workbooks.
// What the cells mean is the caller's affair.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package tabular
