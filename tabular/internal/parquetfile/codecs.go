package parquetfile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

var errPageSize = errors.New("a page does not have its declared size")

// codecs holds the decompressors that are expensive to create.
type codecs struct {
	zstd   *zstd.Decoder
	gzip   gzip.Reader
	brotli *brotli.Reader
}

// decompress fills dst exactly, and never decompresses more than that.
func (c *codecs) decompress(codec format.CompressionCodec, dst, src []byte) error {
	if len(dst) == 0 {
		return nil
	}
	switch codec {
	case format.Uncompressed:
		copy(dst, src)
		return checkSize(len(src), dst, nil)
	case format.Snappy:
		if n, err := snappy.DecodedLen(src); err != nil || n != len(dst) {
			return checkSize(n, dst, err)
		}
		_, err := snappy.Decode(dst, src)
		return err
	case format.Gzip:
		if err := c.gzip.Reset(bytes.NewReader(src)); err != nil {
			return checkSize(0, dst, err)
		}
		return readExactly(&c.gzip, dst)
	case format.Brotli:
		if c.brotli == nil {
			c.brotli = brotli.NewReader(nil)
		}
		if err := c.brotli.Reset(bytes.NewReader(src)); err != nil {
			return err
		}
		return readExactly(c.brotli, dst)
	case format.Zstd:
		return c.decompressZstd(dst, src)
	case format.Lz4, format.Lz4Raw:
		if codec == format.Lz4 && decompressHadoopLZ4(dst, src) {
			return nil
		}
		n, err := lz4.UncompressBlock(src, dst)
		return checkSize(n, dst, err)
	case format.LZO:
	}
	return fmt.Errorf("the compression codec %s (%d) %w", codec, int32(codec), ErrUnsupported)
}

// checkSize returns errPageSize if a decompression ended early or yielded n bytes instead of len(dst). Otherwise it returns err.
func checkSize(n int, dst []byte, err error) error {
	if errors.Is(err, io.EOF) || err == nil && n != len(dst) {
		return errPageSize
	}
	return err
}

// readExactly fills dst from in, and fails if in has more or less data. It reads up to the end of the stream, because the
// decompressor verifies its checksum there.
func readExactly(in io.Reader, dst []byte) error {
	n, err := io.ReadFull(in, dst)
	if err != nil {
		return checkSize(n, dst, err)
	}
	more, err := io.CopyN(io.Discard, in, 1)
	if errors.Is(err, io.EOF) {
		return nil
	}
	return checkSize(n+int(more), dst, err)
}

func (c *codecs) decompressZstd(dst, src []byte) (err error) {
	if c.zstd == nil {
		if c.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true)); err != nil {
			return err
		}
	}
	out, err := c.zstd.DecodeAll(src, dst[:0:len(dst)])
	copy(dst, out) // The decoder may have moved to a larger buffer.
	return checkSize(len(out), dst, err)
}

// decompressHadoopLZ4 reads LZ4 blocks that each start with their two sizes, and reports whether src
// has that form. Other writers use the same codec number for a single block without sizes.
func decompressHadoopLZ4(dst, src []byte) bool {
	for len(src) >= 8 {
		unpacked, packed := int64(binary.BigEndian.Uint32(src)), int64(binary.BigEndian.Uint32(src[4:]))
		if src = src[8:]; unpacked > int64(len(dst)) || packed > int64(len(src)) {
			return false
		}
		if n, err := lz4.UncompressBlock(src[:packed], dst[:unpacked]); err != nil || int64(n) != unpacked {
			return false
		}
		dst, src = dst[unpacked:], src[packed:]
	}
	return len(src) == 0 && len(dst) == 0
}
