package parquetfile

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/parquet-go/parquet-go/encoding/thrift"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

var errTruncated = errors.New("unexpected end of data")

// Bounds on metadata, whose lists the Thrift decoder allocates before it reads their elements.
const (
	maxThriftDepth = 16
	maxListLength  = 100_000
	maxListStructs = 1_000_000
)

// Type codes of the Thrift compact protocol.
const (
	typeTrue   = 1
	typeFalse  = 2
	typeByte   = 3
	typeInt16  = 4
	typeInt32  = 5
	typeInt64  = 6
	typeDouble = 7
	typeBinary = 8
	typeList   = 9
	typeStruct = 12
)

// decodeThrift decodes the structure at the start of data, and returns its length.
func decodeThrift(data []byte, into any) (int, error) {
	s := thriftScanner{cursor: cursor{data: data}}
	if s.skipValue(typeStruct, 0); s.err != nil {
		return 0, s.err
	}
	length := len(data) - len(s.data)
	return length, thrift.Unmarshal(new(thrift.CompactProtocol), data[:length], into)
}

// cursor consumes bytes. After an error, every method returns zero values.
type cursor struct {
	data []byte
	err  error
}

// fail discards the remaining data and records err, unless an earlier error is recorded.
func (c *cursor) fail(err error) {
	if c.data = nil; c.err == nil {
		c.err = err
	}
}

func (c *cursor) readBytes(n uint64) []byte {
	if n > uint64(len(c.data)) {
		c.fail(errTruncated)
		return nil
	}
	taken := c.data[:n]
	c.data = c.data[n:]
	return taken
}

// readFixed reads a little-endian number of up to 8 bytes.
func (c *cursor) readFixed(bytes uint64) (v uint64) {
	for i, b := range c.readBytes(bytes) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

func (c *cursor) readVarint() uint64 {
	v, n := binary.Uvarint(c.data)
	if n <= 0 {
		c.fail(errTruncated)
		return 0
	}
	c.data = c.data[n:]
	return v
}

// readZigzag returns a signed number in two's complement.
func (c *cursor) readZigzag() uint64 {
	v := c.readVarint()
	return v>>1 ^ -(v & 1)
}

// thriftScanner checks that every length in a structure is backed by data.
type thriftScanner struct {
	cursor

	structs uint64 // total number of structures in all lists so far
}

func (s *thriftScanner) skipValue(kind uint64, depth int) {
	if depth > maxThriftDepth {
		s.fail(errors.New("the metadata is nested too deeply"))
		return
	}
	switch kind {
	case typeTrue, typeFalse:
	case typeByte:
		s.readBytes(1)
	case typeInt16, typeInt32, typeInt64:
		s.readVarint()
	case typeDouble:
		s.readBytes(8)
	case typeBinary:
		s.readBytes(s.readVarint())
	case typeList:
		s.skipList(depth)
	case typeStruct:
		for field := s.readFixed(1); field != 0; field = s.readFixed(1) {
			if field>>4 == 0 { // The field's ID follows.
				s.readVarint()
			}
			s.skipValue(field&15, depth+1)
		}
	default:
		s.fail(fmt.Errorf("the metadata has the unexpected type %d", kind))
	}
}

func (s *thriftScanner) skipList(depth int) {
	header := s.readFixed(1)
	length, kind := header>>4, header&15
	if length == 15 {
		length = s.readVarint()
	}
	if kind == typeStruct {
		s.structs += length
	}
	switch {
	case length > uint64(len(s.data)):
		s.fail(errTruncated)
	case length > 0 && kind <= typeFalse:
		s.fail(errors.New("the metadata has an unexpected list"))
	case length > maxListLength, s.structs > maxListStructs:
		s.fail(&limit.Error{
			Name: "Parquet metadata", Value: fmt.Sprintf("%d row groups, %d entries", maxListLength, maxListStructs), Advice: "write larger row groups, or split the file",
		})
	}
	for ; length > 0 && s.err == nil; length-- {
		s.skipValue(kind, depth+1)
	}
}
