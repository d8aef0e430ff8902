package readback

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/pipeline"
)

// Parquet reads a Parquet sink's directory. The sink may be writing concurrently.
func Parquet(dir string) (Content, error) {
	files := os.DirFS(dir)
	var m checkpoint
	text, err := fs.ReadFile(files, "_place.json") // read first, so that all files up to this offset already exist
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Content{}, fmt.Errorf("read the export offset of %s: %w", dir, err)
	}
	c := Content{Through: m.Place, Whole: m.Whole}
	for _, t := range pipeline.Tables() {
		names, _ := fs.Glob(files, t.Name+"/*/*") // match every file, as Redshift does; the pattern is valid
		for _, name := range names {
			content, err := fs.ReadFile(files, name)
			if err == nil {
				c.Records, err = appendRows(c.Records, t, content)
			}
			if err != nil {
				return Content{}, fmt.Errorf("read %s in %s: %w", name, dir, err)
			}
		}
	}
	return c, nil
}

// appendRows decodes content, which is a Parquet file of table t, and appends its rows to the records in to.
func appendRows(to []pipeline.Record, t *pipeline.Table, content []byte) ([]pipeline.Record, error) {
	file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		return nil, err
	}
	if !slices.EqualFunc(file.Schema().Fields(), t.Columns, func(f parquet.Field, c pipeline.Column) bool { return f.Name() == c.Name }) {
		return nil, fmt.Errorf("the file has the unexpected columns %v", file.Schema().Columns())
	}
	reader := parquet.NewReader(file)
	defer reader.Close()
	for rows := make([]parquet.Row, 256); ; {
		n, err := reader.ReadRows(rows)
		for _, row := range rows[:n] {
			r := pipeline.Record{Table: t, Values: make([]any, len(row))}
			for i, v := range row {
				r.Values[i] = valueOf(v, t.Columns[i].Type)
			}
			to = append(to, r)
		}
		if errors.Is(err, io.EOF) {
			return to, nil
		} else if err != nil {
			return nil, err
		}
	}
}

func valueOf(v parquet.Value, t pipeline.Type) any {
	switch {
	case v.IsNull():
		return nil
	case t == pipeline.Integer:
		return v.Int64()
	case t == pipeline.Float:
		return v.Double()
	case t == pipeline.Time:
		return time.UnixMicro(v.Int64()).UTC()
	case t == pipeline.Bool:
		return v.Boolean()
	}
	return string(v.ByteArray())
}
