package months

import (
	"bufio"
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

// Writer writes events into a file of CSV, packed with gzip. A cell that a spreadsheet would take
// for a formula begins with an apostrophe, and so does one that has one.
type Writer struct {
	file   *os.File
	buffer *bufio.Writer
	packed *gzip.Writer
	csv    *csv.Writer
}

// Create makes a file that only its owner may read, in the place of what is there.
func Create(path string) (*Writer, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	w := &Writer{file: file, buffer: bufio.NewWriterSize(file, 1<<16)}
	w.packed = gzip.NewWriter(w.buffer)
	w.csv = csv.NewWriter(w.packed)
	return w, w.csv.Write(Columns())
}

// Write adds an event.
func (w *Writer) Write(r Row) error {
	cells := make([]string, len(r))
	for i, c := range r {
		cells[i] = marked(c)
	}
	return w.csv.Write(cells)
}

// Close ends the file. Once it has returned nil, the file survives a power cut.
func (w *Writer) Close() error {
	w.csv.Flush()
	return errors.Join(w.csv.Error(), w.packed.Close(), w.buffer.Flush(), w.file.Sync(), w.file.Close())
}

// Read calls each with every event of a file, in their order. The row is only for that call.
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
		return err
	}
	in := csv.NewReader(unpacked)
	in.ReuseRecord = true
	names, err := in.Read()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if !slices.Equal(names, Columns()) {
		return errors.New("is no file of xpd archive: the columns are others")
	}
	for {
		r, err := in.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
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

func marked(cell string) string {
	if cell == "" || !strings.ContainsRune("'=+-@\t\r", rune(cell[0])) {
		return cell
	}
	if _, err := strconv.ParseFloat(cell, 64); err == nil {
		return cell
	}
	return "'" + cell
}
