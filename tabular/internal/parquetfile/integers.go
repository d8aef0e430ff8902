package parquetfile

import (
	"errors"
	"math"
)

var errEncoding = errors.New("a page has invalid encoded data")

// readPackedBits returns value i from bit-packed values of the given width, least significant bit first.
func (c *cursor) readPackedBits(packed []byte, i, width uint64) (v uint64) {
	if (i+1)*width > 8*uint64(len(packed)) {
		c.fail(errTruncated)
		return 0
	}
	for at, have := i*width, uint64(0); have < width; {
		v |= uint64(packed[at/8]>>(at%8)) << have
		have, at = have+8-at%8, at+8-at%8
	}
	return v & (1<<width - 1)
}

// readUpTo returns n bytes, or fewer at the end. Writers may omit the padding of the last values.
func (c *cursor) readUpTo(n uint64) []byte { return c.readBytes(min(n, uint64(len(c.data)))) }

// runDecoder reads the hybrid of run-length encoding and bit-packing.
type runDecoder struct {
	cursor

	width    uint64 // bits per value
	count, i uint64 // the length of the run, and the position in the run
	isPacked bool   // the current run is bit-packed, as opposed to one repeated value
	packed   []byte
	repeated uint64 // the value of a run that is not bit-packed
}

func newRunDecoder(data []byte, width uint64) runDecoder {
	return runDecoder{cursor: cursor{data: data}, width: width}
}

func (d *runDecoder) next() uint64 {
	for d.i == d.count && d.err == nil {
		header := d.readVarint()
		if d.i, d.count, d.isPacked = 0, header>>1, header&1 == 1; d.count > math.MaxInt32 {
			d.fail(errEncoding)
		} else if d.isPacked {
			d.packed, d.count = d.readUpTo(d.count*d.width), d.count*8
		} else {
			d.repeated = d.readFixed((d.width + 7) / 8)
		}
	}
	if d.i++; d.isPacked {
		return d.readPackedBits(d.packed, d.i-1, d.width)
	}
	return d.repeated
}

// deltaDecoder reads DELTA_BINARY_PACKED. Its arithmetic wraps around, as the format specifies.
type deltaDecoder struct {
	cursor

	miniblocks, miniblockSize uint64 // miniblocks per block, and values per miniblock
	left                      uint64 // values that remain, including the first
	started                   bool   // the first value, which the header holds, has been returned
	value, minDelta           uint64 // the last value, and the smallest delta of the current block
	widths                    []byte // bit widths of the block's unread miniblocks
	packed                    []byte // the current miniblock
	width, i                  uint64 // the bit width of the current miniblock, and the position in it
}

func newDeltaDecoder(data []byte) *deltaDecoder {
	d := &deltaDecoder{cursor: cursor{data: data}}
	blockSize := d.readVarint()
	d.miniblocks, d.left, d.value = d.readVarint(), d.readVarint(), d.readZigzag()
	// A block must consist of equal miniblocks, each with a multiple of 8 values.
	invalidBlock := d.miniblocks == 0 || blockSize == 0 || blockSize > math.MaxInt32
	if invalidBlock || blockSize%d.miniblocks != 0 || blockSize/d.miniblocks%8 != 0 {
		d.fail(errEncoding)
		return d
	}
	d.miniblockSize = blockSize / d.miniblocks
	d.i = d.miniblockSize
	return d
}

func (d *deltaDecoder) readMiniblock() {
	if len(d.widths) == 0 {
		d.minDelta, d.widths = d.readZigzag(), d.readBytes(d.miniblocks)
	}
	if len(d.widths) == 0 || d.widths[0] > 64 {
		d.fail(errEncoding)
		return
	}
	d.width, d.widths, d.i = uint64(d.widths[0]), d.widths[1:], 0
	d.packed = d.readUpTo(d.miniblockSize * d.width / 8)
}

func (d *deltaDecoder) next() uint64 {
	if d.left == 0 {
		d.fail(errTruncated)
	}
	if d.left--; d.err != nil || !d.started {
		d.started = true
		return d.value
	}
	if d.i == d.miniblockSize {
		d.readMiniblock()
	}
	d.value += d.minDelta + d.readPackedBits(d.packed, d.i, d.width)
	d.i++
	return d.value
}

// findEnd returns the data after all values. Call findEnd before next.
func (d *deltaDecoder) findEnd() []byte {
	ahead := *d
	for left := max(d.left, 1) - 1; left > 0 && ahead.err == nil; left -= min(left, d.miniblockSize) {
		ahead.readMiniblock()
	}
	if ahead.err != nil {
		d.fail(ahead.err)
	}
	return ahead.data
}
