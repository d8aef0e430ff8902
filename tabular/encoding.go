package tabular

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// decoding turns text into UTF-8. Its name is empty as long as it had nothing to do.
type decoding struct {
	in   *bufio.Reader
	out  io.Reader // nil as long as all was ASCII
	name string
}

const windowBytes = 16 << 10

// Text returns in as UTF-8, in whichever of the usual encodings it was saved.
func Text(in io.Reader) (io.Reader, error) {
	return newDecoding(bufio.NewReaderSize(in, windowBytes), "")
}

// newDecoding recognises the encoding, unless it is given.
func newDecoding(in *bufio.Reader, given string) (*decoding, error) {
	d := &decoding{in: in}
	head, err := in.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	switch {
	case given != "":
		return d, d.use(given)
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		_, _ = in.Discard(3) // what was peeked at is there
		d.out = in
	case bytes.HasPrefix(head, []byte("\xff\xfe")), len(head) == 4 && head[0] != 0 && head[1] == 0 && head[3] == 0:
		d.utf16(unicode.LittleEndian)
	case bytes.HasPrefix(head, []byte("\xfe\xff")), len(head) == 4 && head[0] == 0 && head[1] != 0 && head[2] == 0:
		d.utf16(unicode.BigEndian)
	}
	return d, nil
}

func (d *decoding) utf16(order unicode.Endianness) {
	d.name = "UTF-16"
	d.out = transform.NewReader(d.in, unicode.UTF16(order, unicode.UseBOM).NewDecoder())
}

// use decodes by the encoding called name.
func (d *decoding) use(name string) error {
	if strings.EqualFold(strings.ReplaceAll(name, "-", ""), "utf16") {
		d.utf16(unicode.LittleEndian)
		return nil
	}
	e, err := htmlindex.Get(name)
	if err != nil {
		return fmt.Errorf("there is no encoding %q; known are utf-8, utf-16, windows-1252, iso-8859-2, shift_jis and others", name)
	}
	if e == unicode.UTF8 {
		d.out = transform.NewReader(d.in, unicode.BOMOverride(transform.Nop))
		return nil
	}
	d.name = name
	d.out = transform.NewReader(d.in, e.NewDecoder())
	return nil
}

// Read decides between UTF-8 and Windows-1252 where the first letter is that is no
// ASCII, however far down.
func (d *decoding) Read(p []byte) (int, error) {
	if d.out != nil {
		return d.out.Read(p)
	}
	window, err := d.in.Peek(windowBytes)
	if len(window) == 0 {
		return 0, err
	}
	ascii := 0
	for ascii < len(window) && window[ascii] < utf8.RuneSelf {
		ascii++
	}
	if ascii == 0 {
		d.out = d.in
		if !mostlyUTF8(window) {
			d.name = "Windows-1252"
			d.out = transform.NewReader(d.in, charmap.Windows1252.NewDecoder())
		}
		return d.out.Read(p)
	}
	n := copy(p, window[:ascii])
	_, _ = d.in.Discard(n)
	return n, nil
}

// mostlyUTF8 lets single bytes be broken, which then spoil their own row and no more.
func mostlyUTF8(text []byte) bool {
	good, bad := 0, 0
	for len(text) > 0 && utf8.FullRune(text) { // the window may end within one
		r, size := utf8.DecodeRune(text)
		if r == utf8.RuneError && size == 1 {
			bad++
		} else {
			good += min(size-1, 1)
		}
		text = text[size:]
	}
	return good > bad || bad == 0
}
