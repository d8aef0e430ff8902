package parquetfile

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"

	"github.com/parquet-go/parquet-go/format"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// Leaf describes a column of the schema.
type Leaf struct {
	Type                         format.Type
	Length                       int32  // the length of a FIXED_LEN_BYTE_ARRAY
	MaxRepetition, MaxDefinition uint64 // the column's highest repetition level and definition level
}

// Width returns the length of each value in bytes, or 0 if the length varies or the type is invalid.
func (l Leaf) Width() uint64 {
	switch l.Type {
	case format.Boolean:
		return 1
	case format.Int32, format.Float:
		return 4
	case format.Int64, format.Double:
		return 8
	case format.Int96:
		return 12
	case format.FixedLenByteArray:
		return uint64(max(l.Length, 0))
	case format.ByteArray:
	}
	return 0
}

// Column is a cursor on the entries of one leaf, within one row group.
type Column struct {
	Done                   bool   // the row group has no more entries, and the levels are 0
	Repetition, Definition uint64 // the repetition level and the definition level of the current entry
	Value                  []byte // the value in PLAIN form, if Definition is at its maximum; valid until Advance

	file  *File
	leaf  Leaf
	width uint64 // bytes per value; 0 if the length varies

	codec               format.CompressionCodec
	offset              int64 // file offset of the next page
	chunkLeft, pageLeft int64 // entries that remain in the chunk and in the page
	page                []byte
	dictionary          dictionary

	repetitions, definitions runDecoder
	values                   valueDecoder
}

// NewColumn returns a cursor, on which Start must be called.
func (f *File) NewColumn(leaf Leaf) (*Column, error) {
	if leaf.Width() == 0 && leaf.Type != format.ByteArray {
		return nil, errors.New("the physical type is invalid")
	}
	return &Column{file: f, leaf: leaf, width: leaf.Width()}, nil
}

// Start moves to the first entry of a chunk.
func (c *Column) Start(chunk Chunk) error {
	if len(chunk.Encrypted) > 0 {
		return fmt.Errorf("encryption %w", ErrUnsupported)
	}
	m := chunk.Metadata
	c.codec, c.offset, c.chunkLeft, c.pageLeft, c.dictionary.count = m.Codec, m.DataOffset, m.Values, 0, 0
	if m.DictionaryOffset > 0 && m.DictionaryOffset < m.DataOffset {
		c.offset = m.DictionaryOffset
	}
	return c.Advance()
}

// Advance moves to the next entry.
func (c *Column) Advance() (err error) {
	c.Repetition, c.Definition, c.Value = 0, 0, nil
	if c.Done = c.chunkLeft <= 0; c.Done {
		return nil
	}
	for c.pageLeft <= 0 {
		if err := c.readPage(); err != nil {
			return err
		}
	}
	c.chunkLeft, c.pageLeft = c.chunkLeft-1, c.pageLeft-1
	if c.leaf.MaxRepetition > 0 {
		c.Repetition = c.repetitions.next()
	}
	if c.leaf.MaxDefinition > 0 {
		c.Definition = c.definitions.next()
	}
	if err := cmp.Or(c.repetitions.err, c.definitions.err); err != nil {
		return err
	}
	if c.Repetition > c.leaf.MaxRepetition || c.Definition > c.leaf.MaxDefinition {
		return errEncoding
	}
	if c.Definition == c.leaf.MaxDefinition {
		if c.Value, err = c.values(); err == nil && c.width > 0 && uint64(len(c.Value)) != c.width {
			return errEncoding
		}
	}
	return err
}

// readHeader reads a page header, whose length is known only once it is decoded.
func (c *Column) readHeader() (h format.PageHeader, err error) {
	left := c.file.size - c.offset
	if c.offset < 0 || left <= 0 {
		return h, errTruncated
	}
	for size := int64(256); ; size *= 8 {
		data := make([]byte, min(size, left))
		if err := c.file.readAt(data, c.offset); err != nil {
			return h, err
		}
		length, err := decodeThrift(data, &h)
		if !errors.Is(err, errTruncated) || size >= left {
			c.offset += int64(length)
			return h, err
		}
		if size > limit.Value { // The statistics in a header contain values.
			return h, limit.ValueError()
		}
	}
}

func (c *Column) readPage() error {
	h, err := c.readHeader()
	if err != nil {
		return err
	}
	f := c.file
	if h.CompressedPageSize < 0 || h.UncompressedPageSize < 0 || int64(h.CompressedPageSize) > f.size-c.offset {
		return errPageSize
	}
	if err := f.resize(&f.compressed, int(h.CompressedPageSize)); err != nil {
		return err
	}
	if err := f.readAt(f.compressed, c.offset); err != nil {
		return err
	}
	c.offset += int64(h.CompressedPageSize)
	if h.CRC != 0 && uint32(h.CRC) != crc32.ChecksumIEEE(f.compressed) { //nolint:gosec // The format stores the checksum as a signed number.
		return errors.New("a page does not match its checksum")
	}
	switch {
	case h.Type == format.DictionaryPage && h.DictionaryPageHeader.Valid:
		return c.loadDictionary(h)
	case h.Type == format.DataPage && h.DataPageHeader.Valid:
		return c.loadPageV1(h)
	case h.Type == format.DataPageV2 && h.DataPageHeaderV2.Valid:
		return c.loadPageV2(h)
	case h.Type == format.IndexPage:
		return nil
	}
	return errors.New("a page has an unknown type")
}

// decompressPage decompresses the page that was just read. Its first uncompressedPrefix bytes are stored uncompressed.
func (c *Column) decompressPage(into *[]byte, codec format.CompressionCodec, size, uncompressedPrefix int) error {
	f := c.file
	if codec == format.Uncompressed {
		size = len(f.compressed)
	}
	if uncompressedPrefix > size || uncompressedPrefix > len(f.compressed) {
		return errPageSize
	}
	if err := f.resize(into, size); err != nil {
		return err
	}
	copy(*into, f.compressed[:uncompressedPrefix])
	return f.codecs.decompress(codec, (*into)[uncompressedPrefix:], f.compressed[uncompressedPrefix:])
}

func (c *Column) loadDictionary(h format.PageHeader) error {
	d, count := &c.dictionary, int(h.DictionaryPageHeader.V.NumValues)
	if err := c.decompressPage(&d.data, c.codec, int(h.UncompressedPageSize), 0); err != nil {
		return err
	}
	if c.leaf.Type == format.Boolean {
		return fmt.Errorf("a dictionary of booleans %w", ErrUnsupported)
	}
	if count < 0 || uint64(count) > uint64(len(d.data))/cmp.Or(c.width, 4) {
		return errEncoding
	}
	if d.count = uint64(count); c.width > 0 {
		return nil
	}
	if err := c.file.resize(&d.offsets, 4*count); err != nil {
		return err
	}
	entries := cursor{data: d.data}
	for i := range count {
		binary.LittleEndian.PutUint32(d.offsets[4*i:], uint32(len(d.data)-len(entries.data))) //nolint:gosec // below limit.Pages
		entries.readPlain(0)
	}
	return entries.err
}

func (c *Column) loadPageV1(h format.PageHeader) (err error) {
	if err := c.decompressPage(&c.page, c.codec, int(h.UncompressedPageSize), 0); err != nil {
		return err
	}
	v1, page := h.DataPageHeader.V, cursor{data: c.page}
	c.pageLeft = int64(v1.NumValues)
	c.repetitions = readLevels(&page, v1.RepetitionLevelEncoding, c.leaf.MaxRepetition)
	c.definitions = readLevels(&page, v1.DefinitionLevelEncoding, c.leaf.MaxDefinition)
	if c.pageLeft <= 0 {
		return nil
	}
	c.values, err = c.newValueDecoder(v1.Encoding, page.data)
	return cmp.Or(page.err, err)
}

// readLevels reads the levels at the start of a version 1 page. A column without levels stores none.
func readLevels(page *cursor, encoding format.Encoding, maxLevel uint64) runDecoder {
	if maxLevel == 0 {
		return runDecoder{}
	}
	if encoding != format.RLE {
		page.fail(fmt.Errorf("the encoding %s for levels %w", encoding, ErrUnsupported))
	}
	return newLevelDecoder(page.readPlain(0), maxLevel)
}

func newLevelDecoder(data []byte, maxLevel uint64) runDecoder {
	return newRunDecoder(data, uint64(bits.Len64(maxLevel))) //nolint:gosec // at most 64
}

func (c *Column) loadPageV2(h format.PageHeader) (err error) {
	v2, codec := h.DataPageHeaderV2.V, c.codec
	repetitions, definitions := int(v2.RepetitionLevelsByteLength), int(v2.DefinitionLevelsByteLength)
	if repetitions < 0 || definitions < 0 {
		return errPageSize
	}
	if v2.IsCompressed.Valid && !v2.IsCompressed.V {
		codec = format.Uncompressed
	}
	if err := c.decompressPage(&c.page, codec, int(h.UncompressedPageSize), repetitions+definitions); err != nil {
		return err
	}
	c.pageLeft = int64(v2.NumValues)
	c.repetitions = newLevelDecoder(c.page[:repetitions], c.leaf.MaxRepetition)
	c.definitions = newLevelDecoder(c.page[repetitions:][:definitions], c.leaf.MaxDefinition)
	c.values, err = c.newValueDecoder(v2.Encoding, c.page[repetitions+definitions:])
	return err
}
