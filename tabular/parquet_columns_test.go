package tabular_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/tabular"
)

func TestOpen_largeRowGroupHasOnlyNeededColumns(t *testing.T) {
	t.Parallel()
	type row struct {
		Note  string `parquet:"note,plain"`
		ID    int32  `parquet:"id"`
		Other int32  `parquet:"other"`
	}
	var file bytes.Buffer
	w, large := parquet.NewGenericWriter[row](&file, parquet.Compression(&parquet.Snappy), parquet.SkipPageBounds("note")), strings.Repeat("x", 1<<20)
	for i := range int32(50) {
		if _, err := w.Write([]row{{large, i, -i}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	got := readAsText(file.Bytes(), tabular.Options{Columns: []string{"ID"}, Needed: func(column string) bool { return column == "other" }})
	if !strings.HasPrefix(got, "id|other\n1 0|0\n") || !strings.HasSuffix(got, "\n50 49|-49") {
		t.Errorf("got %.100q", got)
	}
}
