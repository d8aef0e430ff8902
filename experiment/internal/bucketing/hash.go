package bucketing

import (
	"crypto/md5"  //nolint:gosec // Eppo's choice; nothing is secret here
	"crypto/sha1" //nolint:gosec // PlanOut's choice; nothing is secret here
	"encoding/binary"
	"math/bits"
	"strconv"
)

// unleashVariantSeed is Unleash's hash seed for variants. It makes the variant independent of the rollout, which uses
// the same salt.
const unleashVariantSeed = 86028157

// inputSize is a buffer size that fits a typical seed and ID, so that hashing them does not allocate.
const inputSize = 160

func appendAll(b []byte, parts ...string) []byte {
	for _, p := range parts {
		b = append(b, p...)
	}
	return b
}

// optimizelyBucket returns a bucket below 10,000.
func optimizelyBucket(seed, unitID string) int64 {
	return int64(murmur3(1, unitID, seed)) * 10_000 >> 32
}

// eppoShard returns a shard below 10,000.
func eppoShard(seed, unitID string) int64 {
	var buf [inputSize]byte
	sum := md5.Sum(appendAll(buf[:0], seed, "-", unitID)) //nolint:gosec // Eppo's choice; nothing is secret here
	return int64(binary.BigEndian.Uint32(sum[:4]) % 10_000)
}

// planOutHash returns a number below 2^60: the first 15 hexadecimal digits of SHA-1.
func planOutHash(unitID string, salt ...string) int64 {
	var buf [inputSize]byte
	sum := sha1.Sum(appendAll(appendAll(buf[:0], salt...), ".", unitID)) //nolint:gosec // PlanOut's choice; nothing is secret here
	return int64(binary.BigEndian.Uint64(sum[:8]) >> 4)
}

// fnv1a returns the 32-bit FNV-1a hash of the concatenated parts.
func fnv1a(parts ...string) uint32 {
	h := uint32(2166136261)
	for _, p := range parts {
		for i := range len(p) {
			h = (h ^ uint32(p[i])) * 16777619
		}
	}
	return h
}

// fnv1aTwice returns the FNV-1a hash of the decimal form of the parts' FNV-1a hash.
func fnv1aTwice(parts ...string) uint32 {
	var digits [10]byte
	return fnv1a(string(strconv.AppendUint(digits[:0], uint64(fnv1a(parts...)), 10)))
}

// murmur3 returns the 32-bit MurmurHash3 (x86) of the concatenated parts.
func murmur3(seed uint32, parts ...string) uint32 {
	const c1, c2 = 0xcc9e2d51, 0x1b873593
	var buf [inputSize]byte
	data := appendAll(buf[:0], parts...)
	h, length := seed, uint32(len(data)) //nolint:gosec // ids and seeds are bounded far below 4 GiB
	for ; len(data) >= 4; data = data[4:] {
		h ^= bits.RotateLeft32(binary.LittleEndian.Uint32(data)*c1, 15) * c2
		h = bits.RotateLeft32(h, 13)*5 + 0xe6546b64
	}
	var tail [4]byte
	copy(tail[:], data)
	h ^= bits.RotateLeft32(binary.LittleEndian.Uint32(tail[:])*c1, 15) * c2
	h ^= length
	h = (h ^ h>>16) * 0x85ebca6b
	h = (h ^ h>>13) * 0xc2b2ae35
	return h ^ h>>16
}
