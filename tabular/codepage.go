package tabular

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// codePage is an encoding with one byte per character. Such a file does not say which code page it uses.
type codePage struct {
	name      string
	charmap   *charmap.Charmap
	alphabets []string // for each language, its lower-case letters outside ASCII
	latin     bool     // words also have ASCII letters
}

// listCodePages returns the code pages that can be detected. The first is the default.
func listCodePages() []codePage {
	return []codePage{
		{"Windows-1252", charmap.Windows1252, []string{"àâæçéèêëîïôœùûüÿ", "äöüßé", "áàâãçéèêíìïñóòôõúùü", "åæøéäö", "áðéíóúýþæöø", "äöõüšž"}, true},
		{"Windows-1250", charmap.Windows1250, []string{"ąćęłńóśźż", "áäčďéěíĺľňóôŕřšťúůýž", "áéíóöőúüű", "čćđšž", "ăâîşţ", "äöüß", "çë"}, true},
		{"Windows-1251", charmap.Windows1251, []string{"абвгдеёжзийклмнопрстуфхцчшщъыьэюяґєіїўђјљњћџѓќѕ"}, false},
	}
}

// guessCodePage returns the code page in which the words of text look right, and one decoded word by which a user can check
// the guess. It leaves the default only for a code page with less than a quarter of the default's implausible words.
// text must have a byte outside ASCII.
func guessCodePage(text []byte) (best codePage, example string) {
	pages := listCodePages()
	words := splitWords(text, pages)
	best, fewest := pages[0], pages[0].countImplausible(words)
	threshold := fewest
	for _, page := range pages[1:] {
		if n := page.countImplausible(words); n < fewest && 4*n < threshold {
			best, fewest = page, n
		}
	}
	if len(words) == 0 {
		return best, best.decode(text[slices.IndexFunc(text, func(b byte) bool { return b >= utf8.RuneSelf }):][:1])
	}
	return best, best.decode(slices.MaxFunc(words, func(a, b []byte) int { return countHighBytes(a) - countHighBytes(b) }))
}

// splitWords returns the words of text that have a byte outside ASCII. It omits short words such as m³, which prove nothing.
func splitWords(text []byte, pages []codePage) (words [][]byte) {
	const euroSign = 0x80 // a rare letter in Windows-1251
	var isLetter [256]bool
	for i := range isLetter {
		b := byte(i & 0xff)
		isLetter[b] = b != euroSign && slices.ContainsFunc(pages, func(p codePage) bool { return unicode.IsLetter(p.charmap.DecodeByte(b)) })
	}
	for start, i := 0, 0; i <= len(text); i++ {
		if i < len(text) && isLetter[text[i]] {
			continue
		}
		if word := text[start:i]; len(word) >= 3 && countHighBytes(word) > 0 {
			words = append(words, word)
		}
		start = i + 1
	}
	return words
}

func countHighBytes(word []byte) (n int) {
	for _, b := range word {
		if b >= utf8.RuneSelf {
			n++
		}
	}
	return n
}

func (p codePage) decode(word []byte) string {
	var text strings.Builder
	for _, b := range word {
		text.WriteRune(p.charmap.DecodeByte(b))
	}
	return text.String()
}

// countImplausible counts the words that no language of the code page could have.
func (p codePage) countImplausible(words [][]byte) (n int) {
	for _, word := range words {
		letters := strings.Trim(strings.ToLower(p.decode(word)), "¿¡²³ºª")
		fits := slices.ContainsFunc(p.alphabets, func(alphabet string) bool {
			return !strings.ContainsFunc(letters, func(r rune) bool { return r >= utf8.RuneSelf && !strings.ContainsRune(alphabet, r) })
		})
		if hasASCII := countHighBytes(word) < len(word); !fits || hasASCII != p.latin {
			n++
		}
	}
	return n
}
