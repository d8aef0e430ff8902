package forms

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// MaxKeyLength leaves space for the numeric suffix that makes a key unique.
const MaxKeyLength = 60

var (
	validKey        = regexp.MustCompile(`^[a-z0-9_-]{1,64}$`)
	invalidKeyChars = regexp.MustCompile(`[^a-z0-9-]+`)
)

// KeyFrom derives a key from a display name, such as gruener_knopf from "Grüner Knopf". It returns "" if the name has
// no Latin letter and no digit.
func KeyFrom(name string) string {
	if validKey.MatchString(name) {
		return name
	}
	name = strings.NewReplacer("ä", "ae", "ö", "oe", "ü", "ue", "ß", "ss").Replace(norm.NFC.String(strings.ToLower(name)))
	name = strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) {
			return -1
		}
		return r
	}, norm.NFD.String(name))
	key := strings.Trim(invalidKeyChars.ReplaceAllString(name, "_"), "_-")
	return strings.TrimRight(key[:min(len(key), MaxKeyLength)], "_-")
}

// KeyAndName is a key and a name as the user typed them. Either may be empty, and the key input may contain a name.
type KeyAndName struct{ Key, Name string }

// Normalized returns the key and the name to store. If the typed key is valid, n stays unchanged. Otherwise the key is derived
// from the text in the key input, or else from the name. An empty name then becomes the text in the key input, and a name that
// equals the derived key is dropped.
func (n KeyAndName) Normalized() KeyAndName {
	if !validKey.MatchString(n.Key) {
		n = KeyAndName{KeyFrom(cmp.Or(n.Key, n.Name)), cmp.Or(n.Name, n.Key)}
		if n.Name == n.Key {
			n.Name = ""
		}
	}
	return n
}

// NormalizeAll normalizes the rows of a list. Every key that it derives is unique, even if the names are equal. A name
// that yields no key gets a key made of kind and the row number, such as treatment_3.
func NormalizeAll(kind string, rows []KeyAndName) []KeyAndName {
	out := slices.Clone(rows)
	for i, typed := range rows {
		n := typed.Normalized()
		if !validKey.MatchString(typed.Key) && n.Name != "" {
			base := cmp.Or(n.Key, fmt.Sprintf("%s_%d", kind, i+1))
			n.Key = base
			for no := 2; slices.ContainsFunc(out, func(o KeyAndName) bool { return o.Key == n.Key }); no++ {
				n.Key = fmt.Sprintf("%s_%d", base, no)
			}
		}
		out[i] = n
	}
	return out
}
