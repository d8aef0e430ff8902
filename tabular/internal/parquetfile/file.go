// Package parquetfile reads the columns of a Parquet file in bounded memory.
//
// The reader of parquet-go allocates whatever a file's lengths and counts request, and Go cannot
// recover from a failed allocation. This package uses only that library's metadata types. It
// checks each length against a limit first, and decodes one value at a time.
package parquetfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go/format"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// ErrUnsupported marks a valid file that uses a feature that this package does not implement.
var ErrUnsupported = errors.New("is not supported")

// File is an open Parquet file.
type File struct {
	Schema []format.SchemaElement // in depth-first order
	Groups []RowGroup

	in         io.ReaderAt
	size       int64
	memory     int64  // bytes in the buffers of all columns
	compressed []byte // the page that is being decompressed
	codecs     codecs
}

// footer is the part of the file metadata that reading needs. It omits the statistics, which are most of a footer.
type footer struct {
	Schema []format.SchemaElement `thrift:"2,required"`
	Groups []RowGroup             `thrift:"4,required"`
}

// RowGroup describes consecutive rows.
type RowGroup struct {
	Chunks []Chunk `thrift:"1,required"` // one for each leaf of the schema
	Rows   int64   `thrift:"3,required"`
}

// Chunk describes one column of a row group.
type Chunk struct {
	Metadata  ChunkMetadata `thrift:"3,optional"`
	Encrypted []byte        `thrift:"9,optional"` // the encrypted metadata; empty unless the column is encrypted
}

// ChunkMetadata locates the pages of a chunk.
type ChunkMetadata struct {
	Codec            format.CompressionCodec `thrift:"4,required"`
	Values           int64                   `thrift:"5,required"` // number of entries, including nulls
	UnpackedBytes    int64                   `thrift:"6,required"`
	DataOffset       int64                   `thrift:"9,required"`
	DictionaryOffset int64                   `thrift:"11,optional"`
}

// Open reads the footer.
func Open(in io.ReaderAt, size int64) (*File, error) {
	f := &File{in: in, size: size}
	var tail [8]byte
	if err := f.readAt(tail[:], size-8); err != nil {
		return nil, err
	}
	length := int64(binary.LittleEndian.Uint32(tail[:]))
	switch {
	case string(tail[4:]) != "PAR1", length > size-8:
		return nil, errors.New("the footer is missing")
	case length > limit.Metadata:
		return nil, limit.SizeError("the Parquet footer", limit.Metadata, "write larger row groups, or split the file")
	}
	data := make([]byte, length)
	if err := f.readAt(data, size-8-length); err != nil {
		return nil, err
	}
	var meta footer
	if _, err := decodeThrift(data, &meta); err != nil {
		return nil, fmt.Errorf("read the footer: %w", err)
	}
	f.Schema, f.Groups = meta.Schema, meta.Groups
	return f, nil
}

// Close releases the decompressors.
func (f *File) Close() error {
	if f.codecs.zstd != nil {
		f.codecs.zstd.Close()
	}
	return nil
}

func (f *File) readAt(p []byte, offset int64) error {
	if offset < 0 || offset > f.size-int64(len(p)) {
		return errTruncated
	}
	if n, err := f.in.ReadAt(p, offset); n < len(p) {
		if errors.Is(err, io.EOF) {
			return errTruncated
		}
		return err
	}
	return nil
}

// resize sets the length of a buffer, and enforces the memory limit for all pages. It does not preserve the content.
func (f *File) resize(buffer *[]byte, length int) error {
	if have := cap(*buffer); length > have || have > 1<<20 && length < have/2 {
		if f.memory += int64(length - have); f.memory > limit.Pages {
			return limit.SizeError("Parquet pages in memory", limit.Pages, "write the file with smaller row groups or pages")
		}
		*buffer = nil // The old buffer can be collected during the allocation.
		*buffer = make([]byte, length)
	}
	*buffer = (*buffer)[:length]
	return nil
}
