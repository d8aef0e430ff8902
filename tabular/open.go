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
	"math"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// maxArchiveDepth limits the nesting of archives and compressed streams.
const maxArchiveDepth = 3

// ErrMarkup is returned for HTML or XML if Options.Rows does not name the row element.
var ErrMarkup = errors.New("is an HTML or XML document: save the table as CSV")

// File is an input with random access, from which Open reads ZIP archives, workbooks and Parquet files directly. Its
// offset must be 0. For other inputs in these formats, Open makes a temporary copy on disk.
type File interface {
	io.Reader
	io.ReaderAt
	Stat() (os.FileInfo, error)
}

// Open detects the format of in and reads through the header.
func Open(in io.Reader, o Options) (*Table, error) {
	t := &Table{meter: meter{canceled: o.Canceled}, tempDir: o.TempDir, nulls: trimAll(o.NullValues)}
	if err := t.open(in, o, 0); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// open detects the format of in and decompresses it if necessary. The argument depth is the number of enclosing
// archives.
func (t *Table) open(in io.Reader, o Options, depth int) (err error) {
	defer recoverPanic(&err)
	if depth > maxArchiveDepth {
		return &limit.Error{Name: "nested archives", Value: fmt.Sprintf("%d levels", maxArchiveDepth), Advice: "extract the file first"}
	}
	stream := t.limitUnpacked(in)
	if depth == 0 {
		stream = meteredReader{in, &t.meter}
	}
	buffered := bufio.NewReaderSize(stream, maxRecord)
	head, err := buffered.Peek(tarMagicOffset + 8)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		decompressed, err := gzip.NewReader(buffered)
		if err != nil {
			return err
		}
		return t.open(decompressed, o, depth+1)
	case bytes.HasPrefix(head, []byte("BZh")):
		return t.open(bzip2.NewReader(buffered), o, depth+1)
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")):
		decompressed, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(limit.Window))
		if err != nil {
			return err
		}
		t.closers = append(t.closers, decompressed.IOReadCloser().Close)
		return t.open(decompressed, o, depth+1)
	case bytes.HasPrefix(head, []byte("PAR1")):
		f, err := t.ensureRandomAccess(in, buffered, depth)
		if err != nil {
			return err
		}
		return t.openParquet(f, o)
	case bytes.HasPrefix(head, []byte("PK\x03\x04")), bytes.HasPrefix(head, []byte("PK\x05\x06")):
		return t.openZip(in, buffered, o, depth)
	}
	if name := describeUnsupported(head); name != "" {
		return errors.New("is " + name)
	}
	return t.openText(buffered, o)
}

// tarMagicOffset is the position of the magic number in the header of a tar archive.
const tarMagicOffset = 257

// describeUnsupported recognizes an unsupported format by its first bytes, and returns its name with advice. It returns
// "" for other input.
func describeUnsupported(head []byte) string {
	for _, f := range []struct{ magic, name string }{
		{"\xd0\xcf\x11\xe0", "a legacy (.xls) or password-protected Excel workbook: save it as .xlsx without a password, or as CSV"},
		{"PARE\x15", "an encrypted Parquet file: export it without encryption"},
		{"%PDF", "a PDF: export the table as CSV"},
		{"\xfd7zXZ", "compressed with xz, which is not supported: decompress the file first"},
		{"7z\xbc\xaf", "a 7-Zip archive, which is not supported: extract the file first"},
		{"Rar!", "a RAR archive, which is not supported: extract the file first"},
	} {
		if bytes.HasPrefix(head, []byte(f.magic)) {
			return f.name
		}
	}
	if magic := string(head[min(len(head), tarMagicOffset):]); magic == "ustar\x0000" || magic == "ustar  \x00" { // POSIX and GNU
		return "a tar archive, which is not supported: extract the file first, or compress it without tar"
	}
	return ""
}

// sizedFile is a file with random access and a known size.
type sizedFile struct {
	io.ReaderAt

	size int64
}

// openZip reads a workbook, or the only file in a ZIP archive. buffered is a buffered reader of in, and depth is the
// number of enclosing archives.
func (t *Table) openZip(in io.Reader, buffered io.Reader, o Options, depth int) error {
	f, err := t.ensureRandomAccess(in, buffered, depth)
	if err != nil {
		return err
	}
	budget := &budgetedFile{f, limit.Directory, limit.SizeError("the directory of a ZIP archive", limit.Directory, "put one file in each archive")}
	archive, err := zip.NewReader(budget, f.size)
	if err != nil {
		return err
	}
	budget.remaining = math.MaxInt64
	var files []*zip.File
	for _, entry := range archive.File {
		switch {
		case entry.Name == "xl/workbook.xml":
			return t.openWorkbook(archive, o)
		case entry.Name == "xl/workbook.bin":
			return errors.New("is a binary Excel workbook (.xlsb): save it as .xlsx or CSV")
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
		return fmt.Errorf("is a ZIP archive with %d files instead of one: extract the files and import each separately (%s)",
			len(files), strings.Join(names, ", "))
	}
	if files[0].Flags&1 != 0 { // Bit 0 marks an encrypted entry.
		return errors.New("is a password-protected ZIP archive: extract the file first")
	}
	decompressed, err := files[0].Open()
	if err != nil {
		return err
	}
	t.closers = append(t.closers, decompressed.Close)
	return t.open(decompressed, o, depth+1)
}

// ensureRandomAccess returns in if it is a regular file. Otherwise it copies buffered to a temporary file, which Close
// removes.
func (t *Table) ensureRandomAccess(in, buffered io.Reader, depth int) (sizedFile, error) {
	if f, ok := in.(File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return sizedFile{meteredFile{f, &t.meter}, info.Size()}, nil
		}
	}
	f, err := t.createTemp()
	if err != nil {
		return sizedFile{}, err
	}
	if depth > 0 {
		buffered = io.LimitReader(buffered, limit.Copy+1)
	}
	size, err := io.Copy(f, buffered)
	if depth > 0 && size > limit.Copy {
		err = copyLimitError()
	}
	return sizedFile{meteredFile{f, &meter{canceled: t.meter.canceled}}, size}, err // Reads of the copy do not count as input.
}

// openText reads JSON, XML or delimited text.
func (t *Table) openText(in *bufio.Reader, o Options) error {
	start, _ := in.Peek(200) // A later read reports any error.
	if m := xmlEncodingPattern.FindSubmatch(start); m != nil && o.Encoding == "" {
		o.Encoding = string(m[1])
	}
	var err error
	if t.charset, err = newCharsetReader(in, o.Encoding); err != nil {
		return err
	}
	text := bufio.NewReaderSize(t.charset, maxRecord)
	peeked, err := text.Peek(maxRecord)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	head := string(peeked)
	switch start := Trim(head); {
	case start == "" && len(head) == maxRecord:
		return &limit.Error{Name: "blank space before the header", Value: "64 KiB", Advice: "remove the empty lines"}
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
		text = bufio.NewReaderSize(crReader{text}, maxRecord)
	}
	return t.openDelimited(text, head, o)
}

// crReader converts the CR line endings of classic Mac OS to LF.
type crReader struct{ in io.Reader }

// Read implements io.Reader.
func (m crReader) Read(p []byte) (int, error) {
	n, err := m.in.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// textBeforeJSON matches JSON that follows comment lines or a Markdown fence.
var textBeforeJSON = regexp.MustCompile("^\\s*((//|#|/\\*|```).*\\n\\s*)+[[{]")

// openDelimited reads delimited text that starts with head.
func (t *Table) openDelimited(text *bufio.Reader, head string, o Options) error {
	separators, skip, err := separatorCandidates(head, o.Separator)
	if err != nil {
		return err
	}
	best, separator, err := o.chooseSeparator(head, separators, skip)
	if err != nil {
		return err
	}
	if best.absent && !best.complete {
		return fmt.Errorf("has no row with %d fields at its start: give one name for each column in --column-names, or set --separator", len(o.ColumnNames))
	}
	if best.score == 0 && len(o.Columns) > 0 && textBeforeJSON.MatchString(head) {
		return errors.New("has a comment or a Markdown fence before its JSON: remove everything before the first bracket")
	}
	rows := newRecordReader(text, separator)
	t.rows, t.Separator, t.quoted.separator = rows, separator, string(separator)
	for range skip {
		if _, err := rows.next(); err != nil {
			return err
		}
	}
	header, err := best.readHeader(rows)
	if err != nil {
		return err
	}
	t.Header, t.firstLine = header.Fields, header.Line
	t.noteSkippedRows(best, "")
	if IsExport(t.Header) {
		t.rows = unescapingReader{rows}
	}
	t.rows = t.skipRepeatedHeaders(t.rows, t.Header, o)
	if separator != ',' && !slices.Contains([]string{string(separator), separatorName(separator)}, o.Separator) {
		t.remarks = append(t.remarks, "fields are separated by "+separatorName(separator)+"s")
	}
	return nil
}

// chooseSeparator returns the separator that yields the most expected header columns in head, after skip lines.
func (o Options) chooseSeparator(head string, separators []rune, skip int) (headerCandidate, rune, error) {
	if len(o.ColumnNames) > 1 { // Without a header, decimal commas can look like separators, so the comma loses a tie.
		separators = append(separators[1:], separators[0])
	}
	best, separator := headerCandidate{score: -1}, separators[0]
	for _, s := range separators {
		// head may end in the middle of a row, which then does not match as a header.
		r := newRecordReader(strings.NewReader(head), s)
		for range skip {
			_, _ = r.next() // separatorCandidates has already seen this line.
		}
		h, err := o.findHeader(r.next, false)
		if err != nil {
			return best, separator, err
		}
		if h.score > best.score || h.score == best.score && !h.complete && len(h.fields) > len(best.fields) {
			best, separator = h, s
		}
	}
	return best, separator, nil
}

// separatorCandidates returns the possible separators, most likely first, and the number of lines to skip, which is 1
// for a "sep=" line. requested is Options.Separator.
func separatorCandidates(head, requested string) (candidates []rune, skip int, err error) {
	if line, _, _ := strings.Cut(head, "\n"); len(line) > len("sep=") && strings.EqualFold(line[:len("sep=")], "sep=") {
		skip = 1
		candidates = []rune{[]rune(line[len("sep="):])[0]}
	}
	usual := []rune{',', ';', '\t', '|'}
	switch {
	case requested != "":
		for _, s := range usual {
			if requested == separatorName(s) {
				return []rune{s}, skip, nil
			}
		}
		if r := []rune(requested); len(r) == 1 && r[0] != '"' && r[0] != '\n' && r[0] != '\r' && r[0] != '\ufffd' {
			return r, skip, nil
		}
		return nil, 0, fmt.Errorf("invalid separator %q: use comma, semicolon, tab or a single character", requested)
	case skip > 0:
		return candidates, skip, nil
	}
	return usual, 0, nil
}

func separatorName(separator rune) string {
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
