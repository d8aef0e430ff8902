package months_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/report/months"
)

func sampleRows() []months.Row {
	return []months.Row{
		{"a", "user", "=1+1", "visit", "2026-04-30T23:59:59.999999Z", "2026-05-01T00:00:00.000000Z", "-1.5", "", "", "", "", "", "k1"},
		{"b", "", "", "purchase", "2026-04-01T00:00:00.000000Z", "2026-05-01T00:00:00.000000Z", "", "-100", "0", "EUR", "'quoted", `{"a": "b, c"}`, "k2"},
		{"c", "user", "-x", "(visit)", "2026-04-01T00:00:00.000000Z", "2026-05-01T00:00:00.000000Z", "", "", "", "", "", "", "k3"},
	}
}

func writeFile(t *testing.T, rows ...months.Row) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "events.csv.gz")
	w, err := months.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rows {
		if err := w.Write(r); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFile(t *testing.T) {
	t.Parallel()
	var got []months.Row
	path := writeFile(t, sampleRows()...)
	if err := months.Read(path, func(r months.Row) error {
		got = append(got, slices.Clone(r))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(sampleRows(), got); diff != "" {
		t.Errorf("read (-written +read):\n%s", diff)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	none := func(months.Row) error { return nil }
	for name, text := range map[string][]byte{"cut off": whole[:len(whole)-9], "in another format": []byte("id,unit\n"), "empty": nil} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := months.Read(path, none); err == nil || !strings.HasPrefix(err.Error(), path) {
			t.Errorf("a file that is %s: %v", name, err)
		}
	}
	for size := range whole {
		if err := os.WriteFile(path, whole[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		if err := months.Read(path, none); err == nil || !strings.Contains(err.Error(), "is truncated or damaged") {
			t.Fatalf("the first %d of %d bytes: %v", size, len(whole), err)
		}
	}
	if err := months.Read(writeFile(t, append(sampleRows()[0][:4:4], slices.Repeat([]string{"x"}, 9)...)), none); err == nil || !strings.Contains(err.Error(), "line 2: occurred_at") {
		t.Errorf("an event without a time: %v", err)
	}
}

// The checksum does not depend on the order of the events, but depends on each of their values.
func TestTally(t *testing.T) {
	t.Parallel()
	all := sampleRows()
	var forth, back months.Tally
	for i := range all {
		forth, back = forth.Plus(months.Of(all[i])), back.Plus(months.Of(all[len(all)-1-i]))
	}
	if forth != back || forth.Events != 3 {
		t.Errorf("tallies are %v and %v", forth, back)
	}
	for i := range all[0] {
		if i == 1 || i == 2 {
			continue // The unit key covers the unit's type and ID.
		}
		other := slices.Clone(all[0])
		other[i] += "0"
		if months.Of(other) == months.Of(all[0]) {
			t.Errorf("column %d does not affect the checksum", i)
		}
	}
	text, err := forth.Checksum.MarshalText()
	if err != nil {
		t.Fatal(err)
	}
	var again months.Checksum
	if err := again.UnmarshalText(text); err != nil || again != forth.Checksum {
		t.Errorf("%s is read as %v, %v", text, again, err)
	}
	if err := again.UnmarshalText([]byte("ffffffffffffffff")); err == nil {
		t.Error("UnmarshalText accepted a 64-bit checksum")
	}
}
