package months

import (
	"bufio"
	"compress/flate"
	"compress/gzip"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Writer writes events to a gzip-compressed CSV file. It prefixes a cell with an apostrophe if a spreadsheet would
// evaluate the cell as a formula, or if the cell already starts with an apostrophe.
type Writer struct {
	file       *os.File
	buffer     *bufio.Writer
	compressed *gzip.Writer
	csv        *csv.Writer
}

// Create creates or truncates a file and writes the header row. Only the owner can read a new file.
func Create(path string) (*Writer, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	w := &Writer{file: file, buffer: bufio.NewWriterSize(file, 1<<16)}
	w.compressed = gzip.NewWriter(w.buffer)
	w.csv = csv.NewWriter(w.compressed)
	return w, w.csv.Write(Columns())
}

// Write adds an event.
func (w *Writer) Write(r Row) error {
	cells := make([]string, len(r))
	for i, c := range r {
		cells[i] = escapeFormula(c)
	}
	return w.csv.Write(cells)
}

// Close flushes, syncs and closes the file. Once Close has returned nil, the file survives a power failure.
func (w *Writer) Close() error {
	w.csv.Flush()
	return errors.Join(w.csv.Error(), w.compressed.Close(), w.buffer.Flush(), w.file.Sync(), w.file.Close())
}

// Read calls each for every event in a file, in order. The row is valid only during the call.
func Read(path string, each func(Row) error) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s: %w", path, err)
		}
	}()
	file, err := os.Open(path)
	if err != nil {
		return errors.Unwrap(err)
	}
	defer file.Close()
	unpacked, err := gzip.NewReader(bufio.NewReaderSize(file, 1<<16))
	if err != nil {
		return explainDamage(err)
	}
	in := csv.NewReader(unpacked)
	in.ReuseRecord = true
	names, err := in.Read()
	if err != nil && !errors.Is(err, io.EOF) {
		return explainDamage(err)
	}
	if !slices.Equal(names, Columns()) {
		return errors.New("not a file written by xpd archive: the header row has different columns")
	}
	for {
		r, err := in.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return explainDamage(err)
		}
		for i, c := range r {
			r[i] = strings.TrimPrefix(c, "'")
		}
		if err := Row(r).Check(); err != nil {
			line, _ := in.FieldPos(0)
			return fmt.Errorf("line %d: %w", line, err)
		}
		if err := each(r); err != nil {
			return err
		}
	}
}

// explainDamage adds the cause and the remedy to an error that shows an incomplete or corrupt gzip stream.
func explainDamage(err error) error {
	_, corrupt := errors.AsType[flate.CorruptInputError](err)
	if corrupt || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, gzip.ErrChecksum) {
		return fmt.Errorf("the file is truncated or damaged (%w): replace it with an intact copy", err)
	}
	return err
}

// escapeFormula adds the apostrophe that Writer describes. It leaves numbers, such as -5, unchanged.
func escapeFormula(cell string) string {
	if cell == "" || !strings.ContainsRune("'=+-@\t\r", rune(cell[0])) {
		return cell
	}
	if _, err := strconv.ParseFloat(cell, 64); err == nil {
		return cell
	}
	return "'" + cell
}
