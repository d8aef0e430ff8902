// Package limit defines the limits that bound the memory, disk space and time that a file can take.
// docs/data/file-formats.md lists the same limits.
package limit

import "fmt"

// The limits. Sizes are in bytes.
const (
	Depth      = 100       // levels of nesting in JSON, XML and Parquet
	Value      = 4 << 20   // one value, line or row
	Columns    = 16_384    // columns of a table, which is also the limit of Excel
	EmptyRows  = 2_000_000 // consecutive empty lines or rows
	Unpacked   = 100 << 30 // a decompressed stream
	Copy       = 4 << 30   // decompressed data in a temporary file
	Ratio      = 500       // decompressed bytes for each byte of the input
	RatioAbove = 32 << 20  // the decompressed size from which Ratio applies
	Metadata   = 32 << 20  // a Parquet footer, or the part of a workbook that lists sheets or styles
	Directory  = 4 << 20   // the directory of a ZIP archive
	Pages      = 96 << 20  // the Parquet pages that are in memory at the same time
	Window     = 128 << 20 // the window of a Zstandard stream
)

// Error reports that a file exceeds a limit.
type Error struct {
	Name   string // such as "nesting depth"
	Value  string // such as "100 levels"
	Advice string
}

func (e *Error) Error() string {
	return fmt.Sprintf("exceeds the limit on %s (%s): %s", e.Name, e.Value, e.Advice)
}

// SizeError returns the error for a limit in bytes.
func SizeError(name string, bytes int64, advice string) error {
	if bytes >= 1<<30 {
		return &Error{name, fmt.Sprintf("%d GiB", bytes>>30), advice}
	}
	return &Error{name, fmt.Sprintf("%d MiB", bytes>>20), advice}
}

// DepthError returns the error for Depth.
func DepthError() error {
	return &Error{"nesting depth", fmt.Sprintf("%d levels", Depth), "export the data with less nesting"}
}

// ValueError returns the error for Value.
func ValueError() error {
	return SizeError("the size of a value or row", Value, "export the data without the large value")
}

// ColumnsError returns the error for Columns.
func ColumnsError() error {
	return &Error{"the number of columns", fmt.Sprint(Columns), "export fewer columns"}
}

// EmptyRowsError returns the error for EmptyRows.
func EmptyRowsError() error {
	return &Error{"consecutive empty lines", fmt.Sprint(EmptyRows), "remove the empty lines"}
}

// CheckUnpacked returns an error if the decompressed size, or its ratio to the compressed size, exceeds its limit. Both
// sizes are in bytes.
func CheckUnpacked(unpacked, packed int64) error {
	switch {
	case unpacked > RatioAbove && unpacked/Ratio > packed:
		return &Error{"the compression ratio", fmt.Sprintf("%d to 1", Ratio), "if the file is intact, load it uncompressed or as CSV"}
	case unpacked > Unpacked:
		return SizeError("the unpacked size", Unpacked, "split the file")
	}
	return nil
}
