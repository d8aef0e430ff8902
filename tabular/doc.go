// Package tabular reads table rows from common file formats: delimited text with any usual separator, encoding and line
// ending, JSON, XML, Parquet and Excel workbooks, each optionally compressed. It detects the format from the content,
// never from the file name. The header is the first row that has the columns which the caller expects, so title rows
// above the header are skipped.
//
// The readers stream, so memory does not grow with the file. A file that exceeds one of the limits in
// docs/data/file-formats.md is rejected with an error that names the limit. The caller interprets the cells.
//
// Many errors, and Row.Bad, start with a verb ("is empty"), because the caller puts the name of the file or row first.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package tabular
