package targeting

import (
	"bytes"
	"testing"
)

func TestVersionKey(t *testing.T) {
	t.Parallel()
	// The lines are in ascending order, and the versions on one line are equal.
	ascending := [][]string{
		{"0", "0.0", "v0.0.0"},
		{"0.0.1"},
		{"1-alpha"},
		{"1.0.0-alpha.1"},
		{"1.0.0-alpha.2"},
		{"1.0.0-alpha.10"},
		{"1.0.0-alpha.beta"},
		{"1.0.0-beta"},
		{"1", "1.0", "v1.0.0", "V1", "01.0", "1.0.0+build.5"},
		{"1.0.0.1"},
		{"1.2"},
		{"1.9.9"},
		{"1.10-rc.1"},
		{"1.10", "1.10.0"},
		{"1.10.1"},
		{"2.0"},
		{"10.0.19041.450"},
		{"20260131"},
	}
	var last []byte
	for _, same := range ascending {
		first, err := versionKey(same[0])
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Compare(last, first) >= 0 {
			t.Errorf("%s is not above the version before it", same[0])
		}
		for _, text := range same {
			if key, err := versionKey(text); err != nil || !bytes.Equal(key, first) {
				t.Errorf("%s is not %s: %v, %v", text, same[0], key, err)
			}
		}
		last = first
	}
	for _, text := range []string{"", "v", "latest", "1.", ".1", "1..2", "1.x", "1,2", "2.10 (345)", "-1"} {
		if key, err := versionKey(text); err == nil {
			t.Errorf("versionKey(%q) = %v, want an error", text, key)
		}
	}
}
