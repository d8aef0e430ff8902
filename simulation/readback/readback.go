// Package readback reads the output of sinks as a consumer would. It follows docs/data/sinks.md and shares no code with
// the writers.
package readback

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

// Content is the data that a sink has received.
type Content struct {
	Records []pipeline.Record // includes duplicates, and is complete at least up to Through
	Through pipeline.Place    // the offset that the sink reports; zero before the first batch
	Whole   bool              // the sink reports that its backfill is complete
}

// checkpoint is the progress marker that every kind of sink writes. Place is the export offset, and Whole means that the backfill is complete.
type checkpoint struct {
	pipeline.Place

	Whole bool `json:"whole"`
}

// compare orders checkpoints by their export offset. At the same offset, the checkpoint with a complete backfill is the later one.
func (m checkpoint) compare(o checkpoint) int {
	if c := cmp.Or(cmp.Compare(m.Generation, o.Generation), cmp.Compare(m.Position, o.Position)); c != 0 || m.Whole == o.Whole {
		return c
	}
	if m.Whole {
		return 1
	}
	return -1
}

// decode reads a record from JSON.
func decode(tables []*pipeline.Table, text []byte) (pipeline.Record, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return pipeline.Record{}, err
	}
	i := slices.IndexFunc(tables, func(t *pipeline.Table) bool { return `"`+t.Name+`"` == string(fields["table"]) })
	if i < 0 {
		return pipeline.Record{}, fmt.Errorf("the record names the unknown table %s", fields["table"])
	}
	r := pipeline.Record{Table: tables[i], Values: make([]any, len(tables[i].Columns))}
	for i, c := range r.Table.Columns {
		raw, ok := fields[c.Name]
		if !ok && i >= pipeline.Common {
			continue
		}
		var err error
		switch c.Type {
		case pipeline.Text:
			r.Values[i], err = unmarshalAs[string](raw)
		case pipeline.Integer:
			r.Values[i], err = unmarshalAs[int64](raw)
		case pipeline.Float:
			r.Values[i], err = unmarshalAs[float64](raw)
		case pipeline.Time:
			r.Values[i], err = unmarshalAs[time.Time](raw)
		case pipeline.Bool:
			r.Values[i], err = unmarshalAs[bool](raw)
		case pipeline.JSON:
			r.Values[i] = string(raw)
		}
		if err != nil {
			return r, fmt.Errorf("%s of %s: %w", c.Name, r.Table.Name, err)
		}
	}
	return r, nil
}

func unmarshalAs[T any](raw []byte) (v T, err error) {
	err = json.Unmarshal(raw, &v)
	return v, err
}
