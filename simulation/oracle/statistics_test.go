package oracle_test

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"testing"

	"github.com/xpd-platform/xpd/simulation/oracle"
)

// hashFunc hashes a unit of an experiment.
type hashFunc func(experiment int, id string) uint64

func hashSHA256(experiment int, id string) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "salt %d of %s", experiment, id))
	return binary.BigEndian.Uint64(sum[:8])
}

// splitInHalves returns a function that maps 100 buckets to two equal treatments. If off is 1, one bucket is in the
// wrong treatment.
func splitInHalves(h hashFunc, off uint64) func(int, string) int {
	return func(experiment int, id string) int {
		if h(experiment, id)%100 < 50+off {
			return 0
		}
		return 1
	}
}

// findFailingTests assigns units with sequential IDs, and returns the statistical tests that fail.
func findFailingTests(experiments, units int, treatment func(experiment int, id string) int) []oracle.Test {
	d := oracle.NewDraws()
	for x := range experiments {
		for u := range units {
			d.Add(oracle.Draw{
				Run: fmt.Sprint("experiment ", x), Unit: u, Family: "numbers", Version: 1,
				Treatment: treatment(x, fmt.Sprint(1_000_000+u)), Weights: []int{1, 1},
			})
		}
	}
	return oracle.Holm(d.Tests(), oracle.Alpha)
}

// The statistical tests detect the flaws of common bucketing methods, and pass a correct method.
func TestDraws(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name               string
		experiments, units int
		treatment          func(int, string) int
		sound              bool
	}{
		{"SHA-256", 40, 5000, splitInHalves(hashSHA256, 0), true},
		{"SHA-256 for many units", 2, 100_000, splitInHalves(hashSHA256, 0), true},
		{"FNV-1a of the key and the id", 40, 5000, splitInHalves(func(x int, id string) uint64 {
			h := fnv.New32a()
			fmt.Fprintf(h, "exp-%d%s", x, id)
			return uint64(h.Sum32())
		}, 0), false},
		{"CRC32 of the id and the key", 40, 5000, splitInHalves(func(x int, id string) uint64 {
			return uint64(crc32.ChecksumIEEE(fmt.Appendf(nil, "exp-%d%s", x, id)))
		}, 0), false},
		{"the same salt for all", 2, 1000, splitInHalves(func(_ int, id string) uint64 { return hashSHA256(0, id) }, 0), false},
		{"a bucket in the wrong half", 2, 100_000, splitInHalves(hashSHA256, 1), false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got := findFailingTests(tt.experiments, tt.units, tt.treatment)
			if (len(got) == 0) != tt.sound {
				t.Errorf("%d tests fail: %v", len(got), got[:min(3, len(got))])
			}
		})
	}
}

func TestHolm(t *testing.T) {
	t.Parallel()
	tests := []oracle.Test{{Name: "c", P: 0.5}, {Name: "b", P: 0.02}, {Name: "a", P: 0.01}}
	if got := oracle.Holm(tests, 0.05); len(got) != 2 || got[0].Name != "a" || got[1].Name != "b" {
		t.Errorf("Holm() = %v, want a and b", got)
	}
	if got := oracle.Holm(tests, 0.029); len(got) != 0 {
		t.Errorf("Holm() = %v, want none: a is above a third", got)
	}
}
