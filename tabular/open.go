package tabular

import (
	"archive/zip"
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// maxPacked is how many archives may lie in each other.
const maxPacked = 3

// ErrMarkup is for XML of which nobody has said where its rows are.
var ErrMarkup = errors.New("is a web page or XML: save the table as CSV")

// File is an input of which Open reads archives and workbooks in place. It must be at its
// beginning. Of another input Open keeps a copy on the disk for them.
type File interface {
	io.Reader
	io.ReaderAt
	Stat() (os.FileInfo, error)
}

// Open reads up to the end of the header.
func Open(in io.Reader, o Options) (*Table, error) {
	t := &Table{}
	if err := t.open(in, o, 0); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// open finds out what in is, and unpacks it.
func (t *Table) open(in io.Reader, o Options, packed int) error {
	if packed > maxPacked {
		return errors.New("has archives within archives: unpack it first")
	}
	buffered := bufio.NewReaderSize(in, maxRecord)
	head, err := buffered.Peek(8)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		plain, err := gzip.NewReader(buffered)
		if err != nil {
			return err
		}
		return t.open(plain, o, packed+1)
	case bytes.HasPrefix(head, []byte("BZh")):
		return t.open(bzip2.NewReader(buffered), o, packed+1)
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")):
		plain, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20))
		if err != nil {
			return err
		}
		t.closeAll = append(t.closeAll, plain.IOReadCloser().Close)
		return t.open(plain, o, packed+1)
	case bytes.HasPrefix(head, []byte("PAR1")):
		f, err := t.whole(in, buffered)
		if err != nil {
			return err
		}
		return t.openParquet(f)
	case bytes.HasPrefix(head, []byte("PK\x03\x04")), bytes.HasPrefix(head, []byte("PK\x05\x06")):
		return t.openZip(in, buffered, o, packed)
	}
	if name := foreign(head); name != "" {
		return errors.New("is " + name)
	}
	return t.openText(buffered, o)
}

// foreign names what begins like a format that is not read, with the way out.
func foreign(head []byte) string {
	for _, f := range []struct{ magic, name string }{
		{"\xd0\xcf\x11\xe0", "an old Excel workbook (.xls), or one with a password: save it as .xlsx without a password, or as CSV"},
		{"%PDF", "a PDF: export the table as CSV"},
		{"\xfd7zXZ", "packed by xz: unpack it first"},
		{"7z\xbc\xaf", "packed by 7-Zip: unpack it first"},
		{"Rar!", "packed by RAR: unpack it first"},
	} {
		if bytes.HasPrefix(head, []byte(f.magic)) {
			return f.name
		}
	}
	return ""
}

// sized is a file whose every part can be read.
type sized struct {
	io.ReaderAt

	size int64
}

// openZip reads a workbook, or the one file of an archive.
func (t *Table) openZip(in io.Reader, buffered io.Reader, o Options, packed int) error {
	f, err := t.whole(in, buffered)
	if err != nil {
		return err
	}
	archive, err := zip.NewReader(f, f.size)
	if err != nil {
		return err
	}
	var files []*zip.File
	for _, entry := range archive.File {
		switch {
		case entry.Name == "xl/workbook.xml":
			return t.openWorkbook(io.NewSectionReader(f, 0, f.size), o)
		case entry.Name == "content.xml":
			return errors.New("is an OpenDocument file: save it as .xlsx or CSV")
		case entry.FileInfo().IsDir(), strings.HasPrefix(entry.Name, "__MACOSX/"), strings.HasPrefix(path.Base(entry.Name), "."):
		default:
			files = append(files, entry)
		}
	}
	if len(files) != 1 {
		var names []string
		for _, entry := range files[:min(len(files), 5)] {
			names = append(names, entry.Name)
		}
		return fmt.Errorf("holds %d files, not one: unpack it and import each by itself (%s)", len(files), strings.Join(names, ", "))
	}
	if files[0].Flags&1 != 0 {
		return errors.New("has a password: unpack it first")
	}
	plain, err := files[0].Open()
	if err != nil {
		return err
	}
	t.closeAll = append(t.closeAll, plain.Close)
	return t.open(plain, o, packed+1)
}

// whole returns in itself if it is a file, and else a copy of what buffered has, which
// Close removes.
func (t *Table) whole(in, buffered io.Reader) (sized, error) {
	if f, ok := in.(File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return sized{f, info.Size()}, nil
		}
	}
	f, err := os.CreateTemp("", "xpd-import-*")
	if err != nil {
		return sized{}, err
	}
	t.closeAll = append(t.closeAll, func() error { return errors.Join(f.Close(), os.Remove(f.Name())) })
	size, err := io.Copy(f, buffered)
	return sized{f, size}, err
}

// openText reads JSON, XML or separated fields.
func (t *Table) openText(in *bufio.Reader, o Options) error {
	start, _ := in.Peek(200) // an error comes again
	if m := declared.FindSubmatch(start); m != nil && o.Encoding == "" {
		o.Encoding = string(m[1])
	}
	var err error
	if t.decoding, err = newDecoding(in, o.Encoding); err != nil {
		return err
	}
	text := bufio.NewReaderSize(t.decoding, maxRecord)
	peeked, err := text.Peek(maxRecord)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	head := string(peeked)
	switch start := Trim(head); {
	case start == "":
		return fmt.Errorf("%w; its first line must name the columns", ErrNoRows)
	case start[0] == '{', start[0] == '[':
		return t.openJSON(text, head, o)
	case start[0] == '<' && o.Rows != "":
		return t.openXML(text, o)
	case start[0] == '<':
		return ErrMarkup
	case !strings.Contains(head, "\n") && strings.Contains(head, "\r"):
		head = strings.ReplaceAll(head, "\r", "\n")
		text = bufio.NewReaderSize(oldMac{text}, maxRecord)
	}
	return t.openSeparated(text, head, o)
}

// oldMac ends lines by LF that ended by CR alone.
type oldMac struct{ in io.Reader }

// Read implements io.Reader.
func (m oldMac) Read(p []byte) (int, error) {
	n, err := m.in.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// openSeparated finds the separator with which the header has the columns.
func (t *Table) openSeparated(text *bufio.Reader, head string, o Options) error {
	separators, skip, err := separatorsOf(head, o.Separator)
	if err != nil {
		return err
	}
	best, separator := header{found: -1}, separators[0]
	for _, s := range separators {
		// The end of head may be within a row, which is no header then.
		r := newRecordReader(strings.NewReader(head), s)
		for range skip {
			_, _ = r.next() // what is skipped was just read
		}
		h, err := findHeader(r.next, o.Columns)
		if err != nil {
			return err
		}
		if h.found > best.found || h.found == best.found && h.found < len(o.Columns) && h.width > best.width {
			best, separator = h, s
		}
	}
	rows := newRecordReader(text, separator)
	t.rows = rows
	for range skip + best.row {
		if _, err := rows.next(); err != nil {
			return err
		}
	}
	first, err := rows.next()
	if err != nil {
		return err
	}
	if first.Bad != "" {
		return errors.New("the header " + first.Bad)
	}
	t.Header, t.firstLine = first.Fields, first.Line
	if IsExport(t.Header) {
		t.rows = unescaping{rows}
	}
	if separator != ',' && !slices.Contains([]string{string(separator), nameOf(separator)}, o.Separator) {
		t.remarks = append(t.remarks, "fields are separated by "+nameOf(separator)+"s")
	}
	return nil
}

// separatorsOf returns those that are possible, the likeliest first, and how many rows
// speak of nothing else.
func separatorsOf(head, given string) (all []rune, skip int, err error) {
	if line, _, _ := strings.Cut(head, "\n"); len(line) > len("sep=") && strings.EqualFold(line[:len("sep=")], "sep=") {
		skip = 1
		all = []rune{[]rune(line[len("sep="):])[0]}
	}
	usual := []rune{',', ';', '\t', '|'}
	switch {
	case given != "":
		for _, s := range usual {
			if given == nameOf(s) {
				return []rune{s}, skip, nil
			}
		}
		if r := []rune(given); len(r) == 1 && r[0] != '"' && r[0] != '\n' && r[0] != '\r' && r[0] != '\ufffd' {
			return r, skip, nil
		}
		return nil, 0, fmt.Errorf("%q is no separator: want comma, semicolon, tab or one character", given)
	case skip > 0:
		return all, skip, nil
	}
	return usual, 0, nil
}

func nameOf(separator rune) string {
	switch separator {
	case ',':
		return "comma"
	case ';':
		return "semicolon"
	case '\t':
		return "tab"
	}
	return string(separator)
}
