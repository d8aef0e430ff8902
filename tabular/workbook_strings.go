package tabular

import (
	"encoding/binary"
	"encoding/xml"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// sharedStrings is the table of strings to which the cells of a workbook refer by number.
type sharedStrings struct {
	texts spool
	spans spool // for each string, its offset and length in texts
}

// spanBytes is the size of an entry in spans: a 4-byte offset and a 4-byte length.
const spanBytes = 8

func newSharedStrings(t *Table) sharedStrings {
	return sharedStrings{spool{create: t.createTemp}, spool{create: t.createTemp}}
}

// readItem adds the string in an element of the table.
func (s *sharedStrings) readItem(d *xmlDecoder, e xml.StartElement) error {
	if e.Name.Local != "si" {
		return nil
	}
	text, err := readRichText(d)
	if err != nil {
		return err
	}
	text = unescapeCellText(text)
	if s.texts.size()+s.spans.size()+int64(len(text)) >= limit.Copy {
		return copyLimitError()
	}
	var span [spanBytes]byte
	binary.LittleEndian.PutUint32(span[:], uint32(s.texts.size())) //nolint:gosec // below limit.Copy
	binary.LittleEndian.PutUint32(span[4:], uint32(len(text)))     //nolint:gosec // below limit.Copy
	if err := s.spans.write(span[:]); err != nil {
		return err
	}
	return s.texts.write([]byte(text))
}

func (s *sharedStrings) get(number string) (string, error) {
	i, err := strconv.ParseInt(number, 10, 64)
	if err != nil || i < 0 || i >= s.spans.size()/spanBytes {
		return "", fmt.Errorf("a cell refers to the missing shared string %.20q: save the workbook again", number)
	}
	span, err := s.spans.read(i*spanBytes, spanBytes)
	if err != nil {
		return "", err
	}
	text, err := s.texts.read(int64(binary.LittleEndian.Uint32(span)), int64(binary.LittleEndian.Uint32(span[4:])))
	return string(text), err
}

// readRichText returns the text of the open string element, without formatting and phonetic hints.
func readRichText(d *xmlDecoder) (string, error) {
	var joined strings.Builder
	var visit func(xml.StartElement) error
	visit = func(e xml.StartElement) error {
		switch e.Name.Local {
		case "r":
			return d.eachChild(visit)
		case "t":
			text, err := d.readText()
			if joined.WriteString(text); joined.Len() > limit.Value {
				return limit.ValueError()
			}
			return err
		}
		return nil
	}
	err := d.eachChild(visit)
	return joined.String(), err
}

// spoolMemory is the size above which a spool moves its data to a temporary file.
const spoolMemory = 4 << 20

// spool stores records for random access. Each record is entirely in the file or entirely in memory.
type spool struct {
	create  func() (*os.File, error)
	file    *os.File
	flushed int64  // bytes in the file
	recent  []byte // the records that follow, which are still in memory
}

func (s *spool) size() int64 { return s.flushed + int64(len(s.recent)) }

func (s *spool) write(record []byte) (err error) {
	if s.recent = append(s.recent, record...); len(s.recent) < spoolMemory {
		return nil
	}
	if s.file == nil {
		if s.file, err = s.create(); err != nil {
			return err
		}
	}
	_, err = s.file.Write(s.recent)
	s.flushed, s.recent = s.size(), s.recent[:0]
	return err
}

func (s *spool) read(offset, length int64) ([]byte, error) {
	if offset >= s.flushed {
		return s.recent[offset-s.flushed:][:length], nil
	}
	record := make([]byte, length)
	_, err := s.file.ReadAt(record, offset)
	return record, err
}
