// Package filename defines the order in which a feed loads its files.
package filename

import (
	"cmp"
	"strings"
)

// Compare orders names by their bytes, except that it compares runs of digits as numbers, so orders-9.csv precedes orders-10.csv.
// Only equal names compare as equal.
func Compare(a, b string) int {
	for x, y := a, b; ; {
		if x == "" || y == "" {
			return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(a, b))
		}
		m, restX := cutNumber(x)
		n, restY := cutNumber(y)
		order := cmp.Or(cmp.Compare(len(m), len(n)), strings.Compare(m, n))
		if restX == x || restY == y {
			order, restX, restY = cmp.Compare(x[0], y[0]), x[1:], y[1:]
		}
		if order != 0 {
			return order
		}
		x, y = restX, restY
	}
}

// cutNumber splits s after its leading digits. The number has no leading zeros.
func cutNumber(s string) (number, rest string) {
	end := 0
	for end < len(s) && s[end] >= '0' && s[end] <= '9' {
		end++
	}
	return strings.TrimLeft(s[:end], "0"), s[end:]
}
