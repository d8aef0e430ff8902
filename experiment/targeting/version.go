package targeting

import (
	"strings"

	"cel.dev/cel-go/common/types"
)

// The tag bytes that start each part of a version key. Their order gives the order of versions: 2.10-beta sorts before
// 2.10, which sorts before 2.10.1.
const (
	tagEnd = iota
	tagSuffixNumber
	tagSuffixWord
	tagRelease
	tagNumber // a number's tag is this value plus 1 plus its number of digits
)

// versionKey returns bytes that sort in version order. A version has any number of dotted numbers, and 2.10 equals
// 2.10.0. A suffix such as -beta.2 sorts as in semantic versioning. A leading v and anything after a + are ignored.
func versionKey(text string) (types.Bytes, error) {
	rest, _, _ := strings.Cut(text, "+")
	if len(rest) > 0 && (rest[0] == 'v' || rest[0] == 'V') {
		rest = rest[1:]
	}
	dotted, suffix, hasSuffix := strings.Cut(rest, "-")
	key := make(types.Bytes, 0, len(text)+4)
	end := 0 // the end of the last nonzero number in key
	for number := range strings.SplitSeq(dotted, ".") {
		digits := strings.TrimLeft(number, "0")
		if number == "" || len(digits) > 64 || !isNumber(number) {
			return nil, evalErrorf("invalid version %q: expected a value such as 2.10 or 2.10.3-beta", text)
		}
		key = append(key, tagNumber+1+byte(len(digits))) //nolint:gosec // at most 64
		key = append(key, digits...)
		if digits != "" {
			end = len(key)
		}
	}
	key = key[:end]
	if !hasSuffix {
		return append(key, tagRelease), nil
	}
	for word := range strings.SplitSeq(suffix, ".") {
		if digits := strings.TrimLeft(word, "0"); isNumber(word) && len(digits) < 256 {
			key = append(key, tagSuffixNumber, byte(len(digits))) //nolint:gosec // below 256
			key = append(key, digits...)
			continue
		}
		key = append(key, tagSuffixWord)
		key = append(key, word...)
		key = append(key, tagEnd)
	}
	return append(key, tagEnd), nil
}

func isNumber(text string) bool { return strings.Trim(text, "0123456789") == "" }
