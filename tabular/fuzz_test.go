package tabular_test

import (
	"archive/zip"
	"bytes"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/tabletest"
	"github.com/xpd-platform/xpd/tabular"
)

// memoryFile is a tabular.File, which is read in place.
type memoryFile struct {
	*bytes.Reader
	os.FileInfo
}

func (f memoryFile) Stat() (os.FileInfo, error) { return f, nil }
func (f memoryFile) Size() int64                { return f.Reader.Size() }
func (memoryFile) Mode() fs.FileMode            { return 0 }

// checkInvariants reads arbitrary bytes, and checks that the reader does not panic and that each row has its own position. The result
// reports whether the file was read to its end.
func checkInvariants(t *testing.T, data []byte, rows string) bool {
	t.Helper()
	table, err := tabular.Open(memoryFile{Reader: bytes.NewReader(data)}, tabular.Options{Rows: rows, Columns: []string{"id"}, Later: []string{"items.sku"}})
	if err == nil {
		defer table.Close()
	}
	for line, n := int64(0), 0; err == nil && n < 10_000; n++ {
		var row tabular.Row
		if row, err = table.Next(); err == nil && (row.Line <= line || row.Last < row.Line) {
			t.Fatalf("lines %d to %d follow line %d in %q", row.Line, row.Last, line, data)
		}
		line = row.Line
	}
	if err != nil && strings.Contains(err.Error(), "failed unexpectedly") {
		t.Fatalf("%v, in %q", err, data)
	}
	return err == io.EOF //nolint:errorlint // A wrapped EOF is a failure.
}

func listSeedFiles(tb testing.TB) []tabletest.File {
	tb.Helper()
	nested := writeNestedParquet(tb)
	return append(tabletest.WriteFiles(tb, tabletest.Generate(1, 5), "."),
		tabletest.File{Name: "nested.parquet", Data: nested}, tabletest.File{Name: "nested-rows.parquet", Rows: "items", Data: nested})
}

// mutate changes, inserts, removes or repeats bytes in up to three places.
func mutate(r *rand.Rand, data []byte) []byte {
	tokens := []string{`"`, `\`, "{", "}", "[", "]", ",", "<", ">", "</", "\n", "\r", "null", "-", "99999999999", "\x00", "\xff\xff\xff\xff\x07"}
	data = bytes.Clone(data)
	for range 1 + r.IntN(3) {
		at := r.IntN(len(data) + 1)
		end := min(len(data), at+1+r.IntN(20))
		switch token := tokens[r.IntN(len(tokens))]; r.IntN(8) {
		case 0:
			data = slices.Insert(data, at, []byte(token)...)
		case 1:
			data = slices.Delete(data, at, end)
		case 2:
			data = slices.Concat(data[:end], data[at:])
		case 3, 4:
			copy(data[at:], token)
		default:
			copy(data[at:], []byte{byte(r.IntN(256))})
		}
	}
	return data
}

// mutateArchive mutates one file inside a ZIP archive, so that the checksum does not catch the change.
func mutateArchive(t *testing.T, r *rand.Rand, data []byte) []byte {
	t.Helper()
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatal(err)
	}
	read := slices.DeleteFunc(slices.Clone(archive.File), func(f *zip.File) bool { return !strings.HasPrefix(f.Name, "xl/") || strings.Contains(f.Name, "theme") })
	var out bytes.Buffer
	w, chosen := zip.NewWriter(&out), r.IntN(len(read))
	for i, f := range read {
		content, err := fs.ReadFile(archive, f.Name)
		if err != nil {
			t.Fatal(err)
		}
		if i == chosen {
			content = mutate(r, content)
		}
		part, _ := w.CreateHeader(&zip.FileHeader{Name: f.Name}) // Writing to memory cannot fail.
		_, _ = part.Write(content)
	}
	_ = w.Close()
	return out.Bytes()
}

func TestOpen_survivesMutatedFiles(t *testing.T) {
	t.Parallel()
	rounds := 200
	if os.Getenv("XPD_FAULTS") == "all" {
		rounds = 5000
	}
	for seed, f := range listSeedFiles(t) {
		t.Run(f.Name, func(t *testing.T) {
			t.Parallel()
			if !checkInvariants(t, f.Data, f.Rows) {
				t.Fatal("the unchanged file was refused")
			}
			r := rand.New(rand.NewPCG(uint64(seed), 1))
			for range rounds {
				if strings.HasSuffix(f.Name, ".xlsx") {
					checkInvariants(t, mutateArchive(t, r, f.Data), f.Rows)
				} else {
					checkInvariants(t, mutate(r, f.Data), f.Rows)
				}
			}
		})
	}
}

func FuzzOpen(f *testing.F) {
	for _, file := range listSeedFiles(f) {
		f.Add(file.Data, file.Rows)
	}
	f.Fuzz(func(t *testing.T, data []byte, rows string) { checkInvariants(t, data, rows) })
}
