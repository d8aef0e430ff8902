// Package paging has the marks that a paginated source leaves on a download for the converter and the loader.
package paging

import "io"

// UnverifiedRemark is the remark on a download that may lack rows, because the source kept changing.
const UnverifiedRemark = "the source changes faster than xpd can verify its pages, so rows may be missing, and the next run requests them again. " +
	"Request larger pages, sort the rows by their ID, or use a cursor"

type limitedPage struct {
	io.ReaderAt

	lines int
}

// Limit returns a page with the same bytes, of which only the first lines belong to the download.
func Limit(page *io.SectionReader, lines int) *io.SectionReader {
	return io.NewSectionReader(limitedPage{page, lines}, 0, page.Size())
}

// FindLimit returns the number of lines that Limit has set for a page. It returns false if all lines belong to the download.
func FindLimit(page *io.SectionReader) (lines int, ok bool) {
	outer, _, _ := page.Outer()
	limited, ok := outer.(limitedPage)
	return limited.lines, ok
}
