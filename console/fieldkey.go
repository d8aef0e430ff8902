package console

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// maxKey leaves room for the number that tells two keys apart.
const maxKey = 60

var (
	validKey  = regexp.MustCompile(`^[a-z0-9_-]{1,64}$`)
	notForKey = regexp.MustCompile(`[^a-z0-9-]+`)
)

// keyFrom makes a key of what people call something, such as gruener_knopf of "Grüner Knopf". It is
// empty if the name has no Latin letter and no digit.
func keyFrom(name string) string {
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
	key := strings.Trim(notForKey.ReplaceAllString(name, "_"), "_-")
	return strings.TrimRight(key[:min(len(key), maxKey)], "_-")
}

// naming is a key and a name as people have typed them: either may be left out, and a name may
// stand where the key should.
type naming struct{ Key, Name string }

// settled returns both as they are stored.
func (n naming) settled() naming {
	if !validKey.MatchString(n.Key) {
		n = naming{keyFrom(cmp.Or(n.Key, n.Name)), cmp.Or(n.Name, n.Key)}
		if n.Name == n.Key {
			n.Name = ""
		}
	}
	return n
}

// settleAll is settled for the rows of a list. Keys that it makes differ from all others, also where
// names give none, or the same.
func settleAll(kind string, all []naming) []naming {
	out := slices.Clone(all)
	for i, typed := range all {
		n := typed.settled()
		if !validKey.MatchString(typed.Key) && n.Name != "" {
			base := cmp.Or(n.Key, fmt.Sprintf("%s_%d", kind, i+1))
			n.Key = base
			for no := 2; slices.ContainsFunc(out, func(o naming) bool { return o.Key == n.Key }); no++ {
				n.Key = fmt.Sprintf("%s_%d", base, no)
			}
		}
		out[i] = n
	}
	return out
}
