package parquetfile

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/parquet-go/parquet-go/format"
)

// valueDecoder returns the next value of a page in its PLAIN form, without a length prefix. A boolean
// is one byte. The value is valid until the next call.
type valueDecoder func() ([]byte, error)

func (c *Column) newValueDecoder(encoding format.Encoding, data []byte) (valueDecoder, error) {
	isBytes := c.leaf.Type == format.ByteArray
	switch {
	case encoding == format.Plain && c.leaf.Type == format.Boolean:
		return decodePlainBooleans(data), nil
	case encoding == format.Plain:
		return decodePlain(data, c.width), nil
	case encoding == format.PlainDictionary, encoding == format.RLEDictionary: //nolint:staticcheck // Many writers still use the deprecated encoding.
		return c.dictionary.decodeIndexes(data, c.width), nil
	case encoding == format.RLE && c.leaf.Type == format.Boolean:
		return decodeBooleanRuns(data), nil
	case encoding == format.DeltaBinaryPacked && (c.leaf.Type == format.Int32 || c.leaf.Type == format.Int64):
		return decodeDeltas(data, c.width), nil
	case encoding == format.DeltaLengthByteArray && isBytes:
		return decodeDeltaLengths(data), nil
	case encoding == format.DeltaByteArray && (isBytes || c.leaf.Type == format.FixedLenByteArray):
		return decodeDeltaStrings(data), nil
	case encoding == format.ByteStreamSplit && !isBytes:
		return decodeSplitStreams(data, c.width), nil
	}
	return nil, fmt.Errorf("the encoding %s (%d) for the type %s %w", encoding, int32(encoding), c.leaf.Type, ErrUnsupported)
}

// readPlain reads a value of the given width in bytes, or a value with a length prefix if width is 0.
func (c *cursor) readPlain(width uint64) []byte {
	if width == 0 {
		width = c.readFixed(4)
	}
	return c.readBytes(width)
}

func decodePlain(data []byte, width uint64) valueDecoder {
	c := cursor{data: data}
	return func() ([]byte, error) {
		value := c.readPlain(width)
		return value, c.err
	}
}

// encodeNumbers returns a valueDecoder that yields the low width bytes of each number from next. next records its errors in c.
func encodeNumbers(c *cursor, width uint64, next func() uint64) valueDecoder {
	var value [8]byte
	return func() ([]byte, error) {
		binary.LittleEndian.PutUint64(value[:], next())
		return value[:width], c.err
	}
}

func decodePlainBooleans(data []byte) valueDecoder {
	var c cursor
	var i uint64
	return encodeNumbers(&c, 1, func() uint64 {
		i++
		return c.readPackedBits(data, i-1, 1)
	})
}

func decodeBooleanRuns(data []byte) valueDecoder {
	runs := newRunDecoder((&cursor{data: data}).readPlain(0), 1)
	return encodeNumbers(&runs.cursor, 1, runs.next)
}

func decodeDeltas(data []byte, width uint64) valueDecoder {
	d := newDeltaDecoder(data)
	return encodeNumbers(&d.cursor, width, d.next)
}

// low32 masks the lengths of the delta encodings, which are 32-bit numbers.
const low32 = 1<<32 - 1

func decodeDeltaLengths(data []byte) valueDecoder {
	lengths := newDeltaDecoder(data)
	values := cursor{data: lengths.findEnd()}
	return func() ([]byte, error) {
		value := values.readBytes(lengths.next() & low32)
		return value, cmp.Or(lengths.err, values.err)
	}
}

func decodeDeltaStrings(data []byte) valueDecoder {
	prefixes := newDeltaDecoder(data)
	suffixes := decodeDeltaLengths(prefixes.findEnd())
	var value []byte
	return func() ([]byte, error) {
		prefix := prefixes.next() & low32
		suffix, err := suffixes()
		if prefix > uint64(len(value)) {
			return nil, errEncoding
		}
		value = append(value[:prefix], suffix...)
		return value, cmp.Or(prefixes.err, err)
	}
}

func decodeSplitStreams(data []byte, width uint64) valueDecoder {
	count, i := uint64(len(data))/width, uint64(0)
	var value []byte
	return func() ([]byte, error) {
		if i == count {
			return nil, errTruncated
		}
		value = value[:0]
		for stream := range width {
			value = append(value, data[stream*count+i])
		}
		i++
		return value, nil
	}
}

// dictionary holds the PLAIN values of a dictionary page.
type dictionary struct {
	data    []byte
	offsets []byte // offset of each value in data, 4 bytes each; only for values of variable length
	count   uint64
}

func (d *dictionary) decodeIndexes(data []byte, width uint64) valueDecoder {
	header := cursor{data: data}
	bits := header.readFixed(1)
	indexes := newRunDecoder(header.data, bits)
	if bits > 32 {
		indexes.fail(errEncoding)
	}
	return func() ([]byte, error) {
		switch i := indexes.next(); {
		case indexes.err != nil || i >= d.count:
			return nil, cmp.Or(indexes.err, errEncoding)
		case width > 0:
			return d.data[i*width:][:width], nil
		default:
			entry := cursor{data: d.data[binary.LittleEndian.Uint32(d.offsets[4*i:]):]}
			return entry.readPlain(0), nil
		}
	}
}
