package tabular

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// charsetReader converts text to UTF-8.
type charsetReader struct {
	in     *bufio.Reader
	out    io.Reader // nil while all input has been ASCII
	remark string    // names the source encoding; empty while no conversion is needed
	recent []byte    // the end of the ASCII input so far, in which the first other word may start
}

// windowBytes is how much input is inspected to choose between UTF-8 and the code pages.
const windowBytes = 16 << 10

// Text detects the encoding of in and returns a reader that yields UTF-8.
func Text(in io.Reader) (io.Reader, error) {
	return newCharsetReader(bufio.NewReaderSize(in, windowBytes), "")
}

// newCharsetReader uses the named encoding, or detects the encoding if encodingName is empty.
func newCharsetReader(in *bufio.Reader, encodingName string) (*charsetReader, error) {
	d := &charsetReader{in: in}
	head, err := in.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	switch {
	case encodingName != "":
		return d, d.useEncoding(encodingName)
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		_, _ = in.Discard(3) // Discarding peeked bytes cannot fail.
		d.out = in
	case bytes.HasPrefix(head, []byte("\xff\xfe")), len(head) == 4 && head[0] != 0 && head[1] == 0 && head[3] == 0:
		d.useUTF16(unicode.LittleEndian)
	case bytes.HasPrefix(head, []byte("\xfe\xff")), len(head) == 4 && head[0] == 0 && head[1] != 0 && head[2] == 0:
		d.useUTF16(unicode.BigEndian)
	}
	return d, nil
}

func (d *charsetReader) useUTF16(order unicode.Endianness) {
	d.remark = "the text encoding is UTF-16"
	d.out = transform.NewReader(d.in, unicode.UTF16(order, unicode.UseBOM).NewDecoder())
}

// useEncoding selects the encoding with the given name.
func (d *charsetReader) useEncoding(name string) error {
	if strings.EqualFold(strings.ReplaceAll(name, "-", ""), "utf16") {
		d.useUTF16(unicode.LittleEndian)
		return nil
	}
	e, err := htmlindex.Get(name)
	if err != nil {
		return fmt.Errorf("unknown encoding %q; supported encodings include utf-8, utf-16, windows-1252, iso-8859-2 and shift_jis", name)
	}
	if e == unicode.UTF8 {
		d.out = transform.NewReader(d.in, unicode.BOMOverride(transform.Nop))
		return nil
	}
	d.remark = "the text encoding is " + name
	d.out = transform.NewReader(d.in, e.NewDecoder())
	return nil
}

// Read passes ASCII through, and chooses between UTF-8 and a code page at the first non-ASCII byte, however late that
// occurs.
func (d *charsetReader) Read(p []byte) (int, error) {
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
		if !isMostlyUTF8(window) {
			page, example := guessCodePage(append(d.recent, window...))
			d.remark = fmt.Sprintf("the text is not UTF-8, and %s was assumed: if %.40q looks wrong, set --encoding", page.name, example)
			d.out = transform.NewReader(d.in, page.charmap.NewDecoder())
		}
		return d.out.Read(p)
	}
	n := copy(p, window[:ascii])
	d.recent = append(d.recent[:0], window[max(0, n-32):n]...)
	_, _ = d.in.Discard(n)
	return n, nil
}

// isMostlyUTF8 reports whether text is probably UTF-8. It tolerates occasional invalid bytes, which then affect only their
// own row.
func isMostlyUTF8(text []byte) bool {
	valid, invalid := 0, 0
	for len(text) > 0 && utf8.FullRune(text) { // The window may end in the middle of a character.
		r, size := utf8.DecodeRune(text)
		if r == utf8.RuneError && size == 1 {
			invalid++
		} else {
			valid += min(size-1, 1)
		}
		text = text[size:]
	}
	return valid > invalid || invalid == 0
}
