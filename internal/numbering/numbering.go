// Package numbering assigns the version numbers of definitions.
//
// A rewind, which is a restore or the forced promotion of a site, discards versions that users have seen. If a new version got the
// number of a lost version, an approval or an If-Match header would apply to content that its sender has never read. Each rewind
// therefore raises the cluster's rewind mark, and new versions get the mark as a prefix. The last four digits keep counting: with
// the mark 102, version 3 is followed by version 1020004.
package numbering

// blockSize is the distance between the numbers of two consecutive marks.
const blockSize = 10_000

// Floor returns the number below all numbers that are assigned under a rewind mark.
func Floor(mark int64) int64 { return mark * blockSize }

// Next returns the version that follows previous, which is 0 for a new object.
func Next(previous, mark int64) int64 {
	return max(previous, Floor(mark)+previous%blockSize) + 1
}

// Follows reports whether next is the version directly after previous, under any rewind mark.
func Follows(next, previous int64) bool {
	return next > previous && (next-previous)%blockSize == 1
}
